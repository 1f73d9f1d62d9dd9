// Stands in for a WebSocket where a browser or a proxy refuses one: server-sent events down, and POST requests up.

const ROUTE = "api/v1/watch";
const MOST_MESSAGES = 16;
const POST_MS = 20_000;

export class EventSocket {
  onclose = () => {};
  /** @type {(event: MessageEvent) => void} */
  onmessage = () => {};
  #source = new EventSource(`${ROUTE}?steered=true`);
  #requests = new AbortController();
  #stream = "";
  /** The messages that the server has yet to take. One request at a time keeps their order. @type {string[]} */
  #unsent = [];

  constructor() {
    this.#source.addEventListener("stream", (event) => {
      this.#stream = JSON.parse(event.data);
    });
    this.#source.onmessage = (event) => this.onmessage(event);
    this.#source.onerror = () => this.close();
  }

  /** @param {string} text */
  send(text) {
    this.#unsent.push(text);
    if (this.#unsent.length === 1) queueMicrotask(() => this.#flush());
  }

  close() {
    if (this.#requests.signal.aborted) return;
    this.#requests.abort();
    this.#source.close();
    this.onclose();
  }

  async #flush() {
    while (this.#unsent.length) {
      const messages = this.#unsent.slice(0, MOST_MESSAGES);
      const limit = setTimeout(() => this.close(), POST_MS);
      const response = await fetch(ROUTE, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ stream: this.#stream, messages }),
        signal: this.#requests.signal,
      }).catch(() => null);
      clearTimeout(limit);
      if (!response?.ok) return this.close();
      this.#unsent.splice(0, messages.length);
    }
  }
}
