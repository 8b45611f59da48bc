// The strip with the whole run: leaders, faults and what went wrong. Its frame is the window of the diagram.

class Overview {
  constructor(canvas, view, colours) {
    Object.assign(this, { canvas, view, colours, context: canvas.getContext("2d") });
  }

  resize() {
    const ratio = devicePixelRatio || 1;
    this.width = this.canvas.clientWidth;
    this.canvas.width = Math.round(this.width * ratio);
    this.canvas.height = Math.round(64 * ratio);
    this.context.setTransform(ratio, 0, 0, ratio, 0, 0);
    this.picture = null;
  }

  x(time) { return LANE.label + time / this.view.run.end * (this.width - LANE.label - LANE.edge); }
  timeAt(x) { return (x - LANE.label) / (this.width - LANE.label - LANE.edge) * this.view.run.end; }

  draw() {
    const c = this.context, { view, colours, width } = this;
    c.clearRect(0, 0, width, 64);
    this.run();
    const left = this.x(Math.max(view.from, 0)), right = Math.max(this.x(Math.min(view.to, view.run.end)), left + 3);
    c.fillStyle = colours.page;
    c.globalAlpha = 0.6;
    c.fillRect(LANE.label, 0, left - LANE.label, 64);
    c.fillRect(right, 0, width - LANE.edge - right, 64);
    c.globalAlpha = 1;
    c.strokeStyle = colours.text;
    c.lineWidth = 1;
    c.strokeRect(Math.round(left) + 0.5, 2.5, Math.max(Math.round(right - left), 3), 59);
    const x = Math.round(this.x(view.time)) + 0.5;
    c.beginPath();
    c.moveTo(x, 3);
    c.lineTo(x, 61);
    c.stroke();
  }

  run() {
    const c = this.context, { view, colours } = this, { run } = view;
    c.font = "12px system-ui, sans-serif";
    c.textBaseline = "middle";
    c.fillStyle = colours.soft;
    c.fillText("whole run", 14, 24);
    c.fillText(clockText(run.end, 1), 14, 41);
    const row = Math.min(44 / run.servers, 12);
    // One path for all faults, so that those which overlap do not darken the leaders.
    c.beginPath();
    for (const f of run.faults) c.rect(this.x(f.at), 6, Math.max(this.x(f.end) - this.x(f.at), 2), 52);
    c.fillStyle = colours.fault;
    c.globalAlpha = 0.2;
    c.fill();
    c.globalAlpha = 1;
    for (let lane = 0; lane < run.servers; lane++) {
      const y = 10 + (lane + 0.5) * row;
      for (const life of run.lives[lane]) {
        c.fillStyle = colours.faint;
        c.fillRect(this.x(life.from), y - 1, Math.max(this.x(life.to) - this.x(life.from), 1), 2);
        this.leads(run.states.get(run.key(lane, view.group)) || [], life, y, row);
      }
    }
    c.fillStyle = colours.wrong;
    const wrongAt = run.harm ? [run.harm.steps.at(-1).return] : run.findings.map(f => f.at);
    for (const at of wrongAt) if (at) c.fillRect(this.x(at) - 1, 4, 2, 56);
  }

  leads(states, life, y, row) {
    states.forEach((s, i) => {
      if (s.role !== ROLE.leader || s.event < life.event || s.at >= life.to) return;
      const to = Math.min(i + 1 < states.length ? states[i + 1].at : life.to, life.to);
      this.context.fillStyle = termColour(this.colours, s.term);
      this.context.fillRect(this.x(s.at), y - row / 2 + 1, Math.max(this.x(to) - this.x(s.at), 0.6), row - 2);
    });
  }
}
