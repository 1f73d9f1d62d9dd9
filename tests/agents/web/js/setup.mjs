// Lets Node.js import the modules of the pages: it finds them where the server puts them, and gives them an empty page.
// A test for another household stores its "locale" in `localStorage`, and then loads its module with `await import`.

import { existsSync } from "node:fs";
import { registerHooks } from "node:module";

const STATIC = new URL("../../../../agents/kvagents/web/static/", import.meta.url);

registerHooks({
  resolve(specifier, context, next) {
    const isOfAgent = /\/kvagents\/.*\/page\/[^/]+$/.test(context.parentURL ?? "");
    const served = isOfAgent && specifier.startsWith("../../") && new URL(specifier.slice("../../".length), STATIC);
    return next(served && existsSync(served) ? served.href : specifier, context);
  },
  load: (url, context, next) => next(url, /\/kvagents\/.*\.js$/.test(url) ? { ...context, format: "module" } : context),
});

const stored = new Map();
const page = {
  localStorage: {
    getItem: (key) => stored.get(key) ?? null,
    setItem: (key, text) => stored.set(key, String(text)),
    removeItem: (key) => stored.delete(key),
  },
  navigator: { languages: ["en-GB"] },
  location: new URL("http://localhost/"),
  HTMLElement: class {},
  matchMedia: () => new EventTarget(),
  window: new EventTarget(),
  document: Object.assign(new EventTarget(), {
    body: { dataset: { catalogue: process.env.CATALOGUE } },
    createTreeWalker: () => ({}), // Lit makes one as it loads
  }),
};
for (const [name, value] of Object.entries(page)) Object.defineProperty(globalThis, name, { value, writable: true });
