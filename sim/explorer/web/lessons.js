// The course: each lesson is a rule, a run of servers that do without it, and the same run with the rule.

class Course {
  // box takes the open lesson, and start the list of all.
  constructor(box, start, lessons, lab) {
    Object.assign(this, { box, start, lessons, lab, at: 0, broken: true });
    start.replaceChildren(make("h1", {}, "Twelve rules that keep messages safe"),
      make("p", {}, "Each lesson takes one rule away from the servers of Weir, and runs them in your browser until a client sees something wrong. Then you can put the rule back, or move a power cut and run them again."),
      ...this.parts((lesson, i) => make("button", { type: "button", onclick: () => this.visit(i) }, make("b", {}, `${i + 1}. ${lesson.title}`), make("span", {}, lesson.harm))));
  }

  // parts lists the lessons under the headings of their parts.
  parts(item) {
    const names = [...new Set(this.lessons.map(l => l.part))];
    return names.flatMap(name => [make("h3", {}, name), make("ol", {}, this.lessons.map((l, i) => l.part === name && make("li", {}, item(l, i))))]);
  }

  // visit goes to a lesson, or to the start page for -1, in a way that the browser's history can undo.
  visit(at) { location.hash = this.lessons[at]?.name ?? ""; }

  // follow shows what the address names.
  async follow() {
    const at = this.lessons.findIndex(l => `#${l.name}` === location.hash);
    this.start.hidden = at >= 0;
    if (at < 0) return;
    $("tab-lesson").click();
    await this.open(at);
  }

  // open shows a lesson; broken says that the servers do without the rule.
  async open(at, broken = true) {
    Object.assign(this, { at, broken });
    this.draw();
    const lesson = this.lessons[at];
    current.title = `Lesson ${at + 1}`;

    let seed;
    try {
      seed = await (lesson.seed ??= this.lab.simulator.seedOf(lesson.name));
    } catch (error) {
      return $("verdict").replaceChildren(`This lesson cannot be run: ${error.message}`);
    }
    if (this.at !== at || this.broken !== broken) return; // the reader has moved on meanwhile
    await this.lab.open({ ...structuredClone(lesson.plan), seed, plant: broken ? lesson.plant : undefined });
  }

  draw() {
    const lesson = this.lessons[this.at], button = (text, at, kind) => make("button", { type: "button", class: kind, onclick: () => this.visit(at) }, text);
    const way = (text, broken) => make("button", { type: "button", "aria-pressed": String(this.broken === broken), onclick: () => this.open(this.at, broken) }, text);
    this.box.replaceChildren(make("p", { class: "hint" }, `${lesson.part}, lesson ${this.at + 1} of ${this.lessons.length}`), make("h2", { class: "big" }, lesson.title),
      make("div", { class: "kinds" }, way("Without the rule", true), way("With the rule", false)),
      this.broken ? make("p", { class: "harm" }, lesson.harm) : make("p", { class: "harm kept" }, lesson.kept),
      ...lesson.text.map(p => make("p", {}, p)), make("p", { class: "hint" }, "In the code: ", make("code", {}, lesson.code)),
      make("div", { class: "run" }, button("All lessons", -1), this.at > 0 && button("Back", this.at - 1),
        this.at + 1 < this.lessons.length && button("Next lesson", this.at + 1, "main")),
      make("div", { class: "replicas" }));
  }
}
