// The list of all events, of which only the visible rows exist, and the search.

const ROW = 24, AHEAD = 10;

class EventList {
  constructor(box, view, go) {
    Object.assign(this, { box, view, go, found: null });
    this.count = make("p", { class: "hint" });
    this.space = make("div", { class: "space" });
    this.scroller = make("div", { class: "scroller", tabindex: "0", role: "listbox", "aria-label": "Events", onscroll: () => this.draw() }, this.space);
    box.replaceChildren(this.count, this.scroller);
  }

  get length() { return this.found ? this.found.length : this.view.run.at.length; }
  event(row) { return this.found ? this.found[row] : row; }

  // search keeps the events that hold all words; the empty search keeps all.
  search(text) {
    const words = text.toLowerCase().split(/\s+/).filter(Boolean), { run } = this.view;
    this.found = null;
    if (words.length) {
      this.found = [];
      for (let i = 0; i < run.at.length; i++) {
        const line = run.searchText(i);
        if (words.every(word => line.includes(word))) this.found.push(i);
      }
    }
    this.shown = "";
    this.scroller.scrollTop = 0;
    this.draw();
    return this.found ? this.found.length : 0;
  }

  // show scrolls to the chosen event.
  show() {
    const row = this.found ? firstFrom(this.found, this.view.event) : this.view.event, top = row * ROW, { scroller } = this;
    if (top < scroller.scrollTop || top > scroller.scrollTop + scroller.clientHeight - ROW) scroller.scrollTop = top - scroller.clientHeight / 2;
    this.draw();
  }

  draw() {
    if (this.box.hidden) return;
    // Rows are made some at a time, so that most steps of a scroll make none.
    const { run } = this.view, first = Math.max(Math.floor(this.scroller.scrollTop / ROW / AHEAD) - 1, 0) * AHEAD;
    const last = Math.min(first + Math.ceil(this.scroller.clientHeight / ROW) + 3 * AHEAD, this.length), shown = [first, last, this.view.event, this.length].join();
    if (shown === this.shown) return;
    this.shown = shown;
    this.count.textContent = this.found ? `${this.length} of ${run.at.length} events` : `${run.at.length} events`;
    this.space.style.height = `${this.length * ROW}px`;
    const rows = [];
    for (let row = first; row < last; row++) {
      const i = this.event(row);
      rows.push(make("button", { type: "button", role: "option", class: "row", tabindex: "-1", "aria-selected": String(i === this.view.event), style: `top:${row * ROW}px`,
        onclick: () => this.go(i) }, make("time", {}, run.clock(run.at[i], 6)), make("b", {}, run.laneName(run.lane[i])), make("span", {}, run.eventText(i))));
    }
    this.space.replaceChildren(...rows);
  }
}
