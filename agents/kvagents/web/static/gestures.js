// Touches that are not meant: on a slider while scrolling, the second half of a double tap, and on a page that moves.
//
// A browser moves a slider as soon as a finger touches it, and reports a change even if the finger then scrolls the
// page. This module takes such changes back before any page hears of them.

/** A finger that has moved this far has shown its direction. */
const SLOP_PX = 8;
/** A touch this soon after scrolling only stops the page. */
const COASTING_MS = 150;

/** @type {{slider: HTMLInputElement, before: string, x: number, y: number, intent: "unknown" | "slide" | "scroll"} | null} */
let touch = null;
let scrolledAt = -Infinity;

/** @param {PointerEvent} event */
function begin({ target, pointerType, clientX, clientY, timeStamp }) {
  const isSlider = target instanceof HTMLInputElement && target.type === "range" && pointerType !== "mouse";
  touch = isSlider ? { slider: target, before: target.value, x: clientX, y: clientY, intent: timeStamp - scrolledAt < COASTING_MS ? "scroll" : "unknown" } : null;
}

/** @param {PointerEvent} event */
function move({ clientX, clientY }) {
  if (touch?.intent !== "unknown") return;
  const [across, along] = [Math.abs(clientY - touch.y), Math.abs(clientX - touch.x)];
  if (Math.max(across, along) > SLOP_PX) touch.intent = along > across ? "slide" : "scroll";
}

/** The browser cancels a pointer when it starts to scroll or zoom. */
function cancel() {
  if (!touch) return;
  touch.intent = "scroll";
  touch.slider.value = touch.before;
}

/** @param {Event} event */
function takeBack(event) {
  if (touch?.intent !== "scroll" || event.target !== touch.slider) return;
  event.stopPropagation();
  touch.slider.value = touch.before;
}

export function guardSliders() {
  const early = { capture: true, passive: true };
  document.addEventListener("pointerdown", begin, early);
  document.addEventListener("pointermove", move, early);
  document.addEventListener("pointercancel", cancel, early);
  document.addEventListener("input", takeBack, early);
  document.addEventListener("change", takeBack, early);
  document.addEventListener("keydown", () => (touch = null), early);
  document.addEventListener("scroll", (event) => (scrolledAt = event.timeStamp), early);
}

/** The control that the last tap was on. @type {Element | null} */
let tapped = null;

/** @param {MouseEvent} event */
function dropStrayTap(event) {
  const target = /** @type {Element} */ (event.target);
  const hasLeft = !tapped?.isConnected || !!tapped.closest("dialog:not([open])");
  const isCovered = target.closest("dialog")?.contains(tapped) === false;
  if (event.detail > 1 && (hasLeft || isCovered || target.closest("button.main") === tapped)) {
    event.preventDefault();
    event.stopPropagation();
  } else tapped = target.closest("button, a") ?? target;
}

const CONTROLS = "button, a, label, summary, input, select, textarea";
/** What the finger has come down on, and where that was. @type {{element: Element, box: DOMRect} | null} */
let pressed = null;

/** @param {PointerEvent} event */
function press(event) {
  const target = /** @type {Element} */ (event.target);
  const element = target.closest(CONTROLS) ?? target;
  pressed = event.pointerType === "mouse" ? null : { element, box: element.getBoundingClientRect() };
}

/** A browser sends a tap to whatever is there when the finger lifts. @param {MouseEvent} event */
function followPressed(event) {
  const before = pressed;
  pressed = null;
  if (!before?.element.isConnected || !event.detail) return;
  const { element, box } = before;
  const { x, y } = element.getBoundingClientRect();
  const target = /** @type {Element} */ (event.target);
  if ((x === box.x && y === box.y) || (target.closest(CONTROLS) ?? target) === element) return;
  event.preventDefault();
  event.stopImmediatePropagation();
  if (element instanceof HTMLElement && element.matches(CONTROLS)) element.click();
}

/**
 * A tap goes to the control that it began on, even if new content has moved the page meanwhile. The second half of a
 * double tap must not save again, or hit what the first has brought under the finger.
 */
export function guardTaps() {
  document.addEventListener("pointerdown", press, { capture: true, passive: true });
  document.addEventListener("pointercancel", () => (pressed = null), { capture: true, passive: true });
  document.addEventListener("click", followPressed, true);
  document.addEventListener("click", dropStrayTap, true);
}
