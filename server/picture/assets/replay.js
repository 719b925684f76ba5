// The slider of a recorded run. It steps through the moments at which something was recorded, so that
// an election of milliseconds gets as much room as an idle hour.

/** The real time between two steps while the run plays, in milliseconds. */
const STEP_MS = 120;

/** @type {(id: string) => HTMLElement} */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @type {(selector: string) => HTMLElement[]} */
const all = (selector) => Array.from(document.querySelectorAll(selector));
/** @type {(element: HTMLElement) => number} */
const timeOf = (element) => Number(element.dataset.at);

const slider = /** @type {HTMLInputElement} */ (byId("slider"));
const frames = all("template");
const events = all(".timeline li");
const moments = [...new Set([...frames, ...events].map(timeOf))].sort((a, b) => a - b);
const now = () => moments[slider.valueAsNumber] ?? 0;

/** @type {ReturnType<typeof setInterval> | undefined} */
let player;

function show() {
  const seconds = (/** @type {number} */ ms) => (ms / 1000).toFixed(3);
  const time = `${seconds(now())} s of ${seconds(Number(byId("time").dataset.end))} s`;
  byId("time").textContent = time;
  slider.setAttribute("aria-valuetext", time);

  const frame = frames.filter((frame) => timeOf(frame) <= now()).pop() ?? frames[0];
  if (frame instanceof HTMLTemplateElement) {
    byId("picture").replaceChildren(frame.content.cloneNode(true));
  }

  const latest = events.filter((event) => timeOf(event) <= now()).pop();
  for (const event of events) {
    event.classList.toggle("future", timeOf(event) > now());
    event.classList.toggle("current", latest !== undefined && timeOf(event) === timeOf(latest));
  }

  const list = all(".timeline")[0];
  list.scrollTop = latest ? latest.offsetTop + latest.offsetHeight - list.clientHeight * 0.7 : 0;
}

/** @param {HTMLElement | undefined} element */
function goTo(element) {
  if (element) {
    slider.valueAsNumber = moments.indexOf(timeOf(element));
    show();
  }
}

function stop() {
  clearInterval(player);
  player = undefined;
  byId("play").textContent = "Play";
}

function play() {
  const isAtEnd = () => slider.valueAsNumber >= moments.length - 1;
  if (isAtEnd()) {
    slider.valueAsNumber = 0;
  }

  byId("play").textContent = "Pause";
  player = setInterval(() => {
    slider.stepUp();
    show();
    if (isAtEnd()) {
      stop();
    }
  }, STEP_MS);
}

slider.max = String(moments.length - 1);
slider.addEventListener("input", show);
byId("play").addEventListener("click", () => (player === undefined ? play() : stop()));
byId("next").addEventListener("click", () => goTo(events.find((event) => timeOf(event) > now())));
byId("previous").addEventListener("click", () => {
  goTo(events.filter((event) => timeOf(event) < now()).pop());
});

for (const mark of all(".mark")) {
  mark.style.left = `${(100 * moments.indexOf(timeOf(mark))) / Math.max(1, moments.length - 1)}%`;
}
for (const element of [...all(".mark"), ...events]) {
  element.addEventListener("click", () => goTo(element));
}

// A failed run opens where its claim broke.
show();
goTo(all(".mark.claim")[0]);
