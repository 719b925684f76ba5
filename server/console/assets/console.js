// Keeps pages current, and works the switches at the top. Pages work without this script. It asks
// the server for HTML and never parses a value itself, so that numbers stay exact.

const FOLLOW_MS = 1000;
/** The wait before a page that is still loading, or that follows a change, is asked for again. */
const SOON_MS = 700;
const RETRY_MS = 2000;
const TIMEOUT_MS = 30000;
/** The most records that a live view keeps. */
const FOLLOWED_ROWS = 200;

/** @type {(id: string) => HTMLElement} */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @type {(ms: number) => Promise<void>} */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

let isPaused = false;

/**
 * Returns the content of a page, or null if the console does not answer.
 * @param {string} url
 */
async function load(url) {
  let content = null;
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (response.status === 401) {
      location.reload();
    }
    const text = await response.text();
    content = new DOMParser().parseFromString(text, "text/html").getElementById("page");
  } catch {
    // The banner says so.
  }

  byId("offline").hidden = content !== null;
  return content;
}

/**
 * Makes a node equal to another one with as few changes as possible, so that focus, selections and
 * scroll positions stay. Filters keep what the visitor has typed.
 * @param {Node} old
 * @param {Node} fresh
 */
function update(old, fresh) {
  if (old.nodeName !== fresh.nodeName) {
    old.parentNode?.replaceChild(fresh, old);
  } else if (old instanceof Element && fresh instanceof Element) {
    if (!(old.matches(".filter") && fresh.matches(".filter"))) {
      updateAttributes(old, fresh);
      updateChildren(old, fresh);
    }
  } else if (old.nodeValue !== fresh.nodeValue) {
    old.nodeValue = fresh.nodeValue;
  }
}

/** @type {(old: Element, fresh: Element) => void} */
function updateAttributes(old, fresh) {
  for (const name of old.getAttributeNames().filter((name) => !fresh.hasAttribute(name))) {
    old.removeAttribute(name);
  }
  for (const { name, value } of Array.from(fresh.attributes)) {
    if (old.getAttribute(name) !== value) {
      old.setAttribute(name, value);
    }
  }
}

/** @type {(old: Element, fresh: Element) => void} */
function updateChildren(old, fresh) {
  const before = Array.from(old.childNodes);
  const after = Array.from(fresh.childNodes);

  after.forEach((child, at) => (at < before.length ? update(before[at], child) : old.append(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

/**
 * Waits, and goes on waiting while nobody wants updates.
 * @param {number} ms
 */
async function pause(ms) {
  byId("live").hidden = false;
  await sleep(ms);
  while (isPaused || document.hidden) {
    await sleep(200);
  }
}

/** @param {boolean} followsChange */
async function refresh(followsChange) {
  const page = byId("page");
  for (let isEarly = followsChange; page.dataset.refreshMs; isEarly = false) {
    await pause(isEarly || page.querySelector(".loading") ? SOON_MS : Number(page.dataset.refreshMs));

    const fresh = await load(location.href);
    if (fresh && !isPaused) {
      update(page, fresh);
    }
  }
}

/** Puts new records on top of the list. */
async function follow() {
  const records = byId("records");
  const rows = records?.querySelector("tbody");
  while (rows && records.dataset.follow) {
    await pause(FOLLOW_MS);

    const page = await load(records.dataset.follow);
    const fresh = page?.querySelector("#records");
    if (page && !fresh) {
      // The server has sent an error in place of records. The next try begins at the same offsets.
      byId("follow-error")?.remove();
      const error = page.querySelector(".banner");
      error?.setAttribute("id", "follow-error");
      records.parentElement?.before(error ?? "");
    } else if (fresh instanceof HTMLElement) {
      byId("follow-error")?.remove();
      const arrived = Array.from(fresh.querySelectorAll("tbody tr"));
      arrived.forEach((row) => row.classList.add("arrived"));
      rows.prepend(...arrived);
      Array.from(rows.children).slice(FOLLOWED_ROWS).forEach((row) => row.remove());
      records.dataset.follow = fresh.dataset.follow;
    }
  }
}

/** Continues a search for as long as it has found nothing, or until it is stopped. */
async function search() {
  let isStopped = false;
  document.addEventListener("click", (event) => {
    isStopped ||= event.target === byId("stop-search");
  });

  for (let next; (next = byId("continue-search")?.getAttribute("href")) && !isStopped; ) {
    byId("stop-search").hidden = false;
    const fresh = await load(next);
    if (fresh) {
      update(byId("page"), fresh);
      history.replaceState(null, "", next);
    } else {
      await sleep(RETRY_MS);
    }
  }
}

/** @type {(name: string, value: string) => void} */
function setCookie(name, value) {
  document.cookie = `${name}=${value}; max-age=31536000; samesite=strict`;
}

byId("live").addEventListener("click", () => {
  isPaused = !isPaused;
  byId("live").textContent = isPaused ? "Paused" : "Live";
  byId("live").classList.toggle("paused", isPaused);
});

byId("zone").addEventListener("click", () => {
  const isUtc = byId("zone").textContent === "UTC";
  setCookie("quipu_zone", String(isUtc ? -new Date().getTimezoneOffset() : 0));
  location.replace(location.href.split("#")[0]);
});

byId("theme").addEventListener("click", () => {
  const root = document.documentElement;
  const ofSystem = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  root.dataset.theme = (root.dataset.theme ?? ofSystem) === "dark" ? "light" : "dark";
  setCookie("quipu_theme", root.dataset.theme);
});

document.addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select");
  if (event.key === "/" && !isTyping && byId("search")) {
    event.preventDefault();
    byId("search").focus();
  }
});

// A second click must not send a form twice.
document.addEventListener("submit", (event) => {
  if (document.body.classList.contains("sent")) {
    event.preventDefault();
  }
  document.body.classList.add("sent", "busy");
  setTimeout(() => document.body.classList.remove("sent", "busy"), TIMEOUT_MS);
});
document.addEventListener("click", (event) => {
  const link = event.target instanceof Element && event.target.closest("a:not([href^='#'], [href^='download'])");
  if (link && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    document.body.classList.add("busy");
  }
});
addEventListener("pageshow", () => document.body.classList.remove("sent", "busy"));

const url = new URL(location.href);
const followsChange = url.searchParams.has("notice");
if (followsChange) {
  url.searchParams.delete("notice");
  history.replaceState(null, "", url);
}

refresh(followsChange).then(() => Promise.all([follow(), search()]));
