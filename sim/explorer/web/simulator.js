// The simulator behind the page, where there is one: a worker that does one thing at a time.

class Simulator {
  // say tells the reader what the page is waiting for.
  constructor(say) {
    this.say = say;
    this.start();
  }

  start() {
    this.worker = new Worker("worker.js");
    this.loaded = this.nextAnswer();
  }

  stop() {
    this.worker.onmessage = null; // its progress may still be under way
    this.worker.terminate();
    this.worker = null;
  }

  nextAnswer() {
    return new Promise(resolve => {
      this.worker.onmessage = ({ data }) => data.events ? this.say(`Running … ${data.events.toLocaleString("en")} events`) : resolve(data);
      this.worker.onerror = event => {
        event.preventDefault();
        resolve({ error: event.message || "the simulator does not start", broken: true });
      };
    });
  }

  // call calls a function of the simulator, and returns its result in JSON. The signal of the previous call must have been aborted, if
  // that call is still under way.
  async call(signal, name, ...args) {
    if (!this.worker) this.start();
    this.say("Loading the simulator …");
    let answer = await this.loaded;
    signal.throwIfAborted();

    if (!answer.broken) {
      this.say("Running …");
      // A run can take minutes, and nothing but the end of the worker interrupts it.
      const abandon = () => this.stop();
      signal.addEventListener("abort", abandon);
      this.worker.postMessage({ name, args });
      answer = await this.nextAnswer();
      signal.removeEventListener("abort", abandon);
    }
    if (answer.broken) this.stop();
    if (answer.error) throw new Error(answer.error);
    return answer.json;
  }
}
