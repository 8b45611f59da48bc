// The simulator behind the page, where there is one: a worker that runs plans.

class Simulator {
  constructor() {
    this.waiting = new Map();
    this.last = 0;
    this.worker = new Worker("worker.js");
    this.worker.onmessage = ({ data }) => {
      this.waiting.get(data.id)?.(data);
      this.waiting.delete(data.id);
    };
    this.worker.onerror = event => this.waiting.forEach(answer => answer({ error: event.message || "the simulator does not start" }));
  }

  // run runs a plan and returns its recording.
  async run(plan) { return JSON.parse((await this.ask({ plan: JSON.stringify(plan) })).recording); }

  // seedOf finds a seed with which the lesson of a name does what its text says.
  async seedOf(lesson) { return (await this.ask({ lesson })).seed; }

  async ask(request) {
    const id = ++this.last;
    const answer = await new Promise(resolve => {
      this.waiting.set(id, resolve);
      this.worker.postMessage({ id, ...request });
    });
    if (answer.error) throw new Error(answer.error);
    return answer;
  }
}
