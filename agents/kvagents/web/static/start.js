// Runs inside the index page, before all else. It tells an old browser so, and reloads a page whose files did not arrive.
// Old browsers must be able to parse it, so it keeps to ES5.

(function () {
  var CHECK_MS = 3000;
  var STALLED_MS = 30000;
  var hasFailed = false;

  function showTooOld() {
    /** @type {HTMLElement} */ (document.getElementById("app")).hidden = true;
    /** @type {HTMLElement} */ (document.getElementById("too-old")).hidden = false;
  }

  /** @param {any} event */
  function noteFailure(event) {
    if (event.target.type === "module" || event.target.rel === "stylesheet") hasFailed = true;
  }

  /** Without a server, a reload would end on the browser's error page, for good. */
  function reloadIfServed() {
    var request = new XMLHttpRequest();
    request.open("GET", location.pathname);
    request.timeout = 3 * CHECK_MS;
    request.onloadend = function () {
      if (request.status === 200) location.reload();
      else setTimeout(check, CHECK_MS);
    };
    request.send();
  }

  function check() {
    if (!hasFailed && "kvnode" in window) return;
    if (hasFailed || performance.now() > STALLED_MS) reloadIfServed();
    else setTimeout(check, CHECK_MS);
  }

  if (!window.HTMLDialogElement || !Object.hasOwn || !Array.prototype.at) {
    document.addEventListener("DOMContentLoaded", showTooOld);
    return;
  }
  window.addEventListener("error", noteFailure, true);
  window.addEventListener("load", function () {
    window.removeEventListener("error", noteFailure, true);
  });
  setTimeout(check, CHECK_MS);
})();
