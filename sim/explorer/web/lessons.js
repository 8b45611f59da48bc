// The course: each lesson is a rule, a run of servers that do without it, and the same run with the rule.

class Course {
  // box takes the open lesson, and start the list of all.
  constructor(box, start, site) {
    Object.assign(this, { box, site, lessons: site.lessons, complaint: make("p", { class: "harm", role: "alert", hidden: true }) });
    start.replaceChildren(this.complaint, make("h1", {}, "Twelve rules that keep messages safe"),
      make("p", {}, "Each lesson takes one rule away from the servers of Weir, and runs them in your browser until a client sees something wrong. Then you can put the rule back, or move a power cut and run them again."),
      ...this.parts((lesson, i) => make("button", { type: "button", onclick: () => site.visit({ lesson }) }, make("b", {}, `${i + 1}. ${lesson.title}`), make("span", {}, lesson.harm))),
      make("h3", {}, "Random faults, with all rules in place"), site.seedForm());
  }

  // parts lists the lessons under the headings of their parts.
  parts(item) {
    const names = [...new Set(this.lessons.map(l => l.part))];
    return names.flatMap(name => [make("h3", {}, name), make("ol", {}, this.lessons.map((l, i) => l.part === name && make("li", {}, item(l, i))))]);
  }

  // complain says on the start page why the reader is there and not at a run.
  complain(text) { Object.assign(this.complaint, { textContent: text, hidden: !text }); }

  // draw shows the lesson of an address.
  draw({ lesson, rule, plan }) {
    const { site, lessons } = this, at = lessons.indexOf(lesson);
    const button = (text, address, kind) => make("button", { type: "button", class: kind, onclick: () => site.visit(address) }, text);
    const way = (text, withRule) => make("button", { type: "button", "aria-pressed": String(rule === withRule), onclick: () => site.setRule(withRule) }, text);
    const changed = plan && make("p", {}, "You have changed this run, so it may not go as the lesson says. ", make("button", { type: "button", onclick: () => site.restore() }, "As it was"));
    this.box.replaceChildren(make("p", { class: "hint" }, `${lesson.part}, lesson ${at + 1} of ${lessons.length}`), make("h2", { class: "big" }, lesson.title),
      make("div", { class: "kinds" }, way("Without the rule", false), way("With the rule", true)),
      changed || (rule ? make("p", { class: "harm kept" }, lesson.kept) : make("p", { class: "harm" }, lesson.harm)),
      ...lesson.text.map(p => make("p", {}, p)), make("p", { class: "hint" }, "In the code: ", make("code", {}, lesson.code)),
      make("div", { class: "run" }, button("All lessons", { start: true }), at > 0 && button("Back", { lesson: lessons[at - 1] }),
        at + 1 < lessons.length && button("Next lesson", { lesson: lessons[at + 1] }, "main")),
      make("div", { class: "replicas" }));
  }
}
