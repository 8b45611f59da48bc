// A page with a simulator. It shows the run that its address names, and gives each run that the reader asks for an address.

class Site {
  // recorded is the run that the site was written with, or null.
  constructor({ lessons, serversMax }, recorded) {
    Object.assign(this, { lessons, serversMax, recorded, address: { start: true }, task: null });
    this.simulator = new Simulator(showProgress);
    this.lab = new Lab($("lab"), this);
    this.course = new Course($("lesson"), $("start"), this);
    $("tab-lab").hidden = false;
    $("home").addEventListener("click", () => this.visit({ start: true }));
    addEventListener("popstate", () => this.follow());
  }

  // visit goes to an unchanged run or to the start page, in a way that the browser's history can undo.
  visit(address) {
    remember(addressText(address));
    return this.follow();
  }

  // follow shows what the address of the page names.
  follow() {
    return this.attempt(async signal => {
      const address = await readAddress(runAddress(), this.lessons);
      signal.throwIfAborted();
      if (address.start || !addressText(address) && !address.plan && !this.recorded) return this.enter({ start: true });
      this.enter(address);
      this.show(await this.run(address, signal));
    }, error => {
      this.enter({ start: true });
      this.course.complain(`This address cannot be opened: ${error.message}.`);
    });
  }

  // change runs the plan that a function returns in place of the present one. The address changes only if that plan can be run.
  change(planOf) {
    return this.attempt(async signal => {
      const address = withPlan(this.address, planOf()), text = await addressTextWithPlan(address);
      signal.throwIfAborted();
      const raw = await this.run(address, signal);
      remember(text);
      this.enter(address);
      this.show(raw);
    }, error => {
      current.page?.tell();
      showTab(current.page, "lab");
      this.lab.say(`This plan cannot be run: ${error.message}.`);
    });
  }

  // restore goes back to the run without the reader's changes.
  restore() { return this.visit(this.address); }

  // setRule restores the rule of the lesson or takes it away, and keeps the reader's changes, even those that have not been run yet.
  setRule(rule) {
    const { lesson, plan } = this.address;
    if (!plan && !this.lab.edited) return this.visit({ lesson, rule });
    return this.change(() => ({ ...this.lab.draft(), plant: rule ? undefined : lesson.plant }));
  }

  // attempt does some work in place of any that is under way.
  async attempt(work, failed) {
    this.task?.abort();
    const { signal } = this.task = new AbortController();
    delete document.documentElement.dataset.ready;
    try {
      await work(signal);
    } catch (error) {
      if (!signal.aborted) failed(error);
    }
    if (!signal.aborted) document.documentElement.dataset.ready = "yes";
  }

  // enter shows all that belongs to an address, except its run. A run of the same lesson or seed stays until then, for comparison.
  enter(address) {
    const origin = ({ start, lesson, seed, servers }) => addressText({ start, lesson, seed, servers });
    const elsewhere = origin(address) !== origin(this.address), { start = false, lesson } = address;
    this.address = address;
    if (elsewhere) clearRun();

    $("start").hidden = !start;
    document.querySelector("header").hidden = document.querySelector("main").hidden = start;
    $("tab-lesson").hidden = !lesson;
    $("home").hidden = Boolean(lesson);
    $("title").textContent = this.title();
    document.title = start ? "Weir explorer" : `Weir: ${this.title()}`;
    this.course.complain("");
    if (lesson) this.course.draw(address);
    if (!elsewhere) return;
    showTab(null, lesson ? "lesson" : "now");
    $("lesson").scrollTop = 0;
  }

  // title names the present run. A changed plan is no longer the plan of any seed, whatever its own seed is.
  title() {
    const { lesson, seed, servers, plan } = this.address;
    let name = this.recorded ? titleOf(readPlan(this.recorded.plan)) : "A plan";
    if (lesson) name = `Lesson ${this.lessons.indexOf(lesson) + 1}`;
    if (seed !== undefined) name = titleOf({ seed, nodes: servers });
    return plan ? `${name}, changed` : name;
  }

  // run returns the recording of an address.
  async run({ lesson, rule, seed, servers, plan }, signal) {
    const call = (...request) => this.simulator.call(signal, ...request), run = async json => JSON.parse(await call("runPlan", json));
    if (plan) return run(JSON.stringify(plan));
    if (seed !== undefined) return run(await call("planOfSeed", seed, String(servers)));
    if (!lesson) return this.recorded;

    lesson.seed ??= Number(await call("seedOfLesson", lesson.name));
    return run(JSON.stringify({ ...lesson.plan, seed: lesson.seed, plant: rule ? undefined : lesson.plant }));
  }

  show(raw) {
    const before = current.page?.raw;
    showRun(raw);
    this.lab.take(readPlan(raw.plan));
    this.lab.say(`${capital(outcome(raw))}, hash ${raw.hash}.${before ? ` Before: ${outcome(before)}.` : ""}`);
  }

  // seedForm returns the fields with which the reader runs a seed.
  seedForm() {
    const seed = make("input", { name: "seed", required: true, inputmode: "numeric", pattern: "\\s*\\d{1,20}\\s*", title: "A whole number", autocomplete: "off", value: this.address.seed });
    const servers = make("select", { name: "servers" }, Array.from({ length: this.serversMax }, (_, i) => make("option", {}, String(i + 1))));
    servers.value = this.address.servers ?? 1;
    return make("form", { class: "run seed", onsubmit: event => {
      event.preventDefault();
      this.visit({ seed: seed.value.trim(), servers: servers.value });
    } }, make("label", {}, "Seed ", seed), make("label", {}, "Servers ", servers), make("button", {}, "Run the seed"));
  }
}

// remember adds an address to the browser's history, unless the page is there already.
function remember(text) {
  if (text !== runAddress()) history.pushState(null, "", `#${text}`);
}

// outcome says how a run went.
const outcome = run => run.harm?.class ?? run.findings[0]?.class.replaceAll("-", " ") ?? "all promises kept";
