// The legend: every sign of the diagram, drawn by the style sheet, and the keys.

const SIGNS = [
  ["sign leader", "leader; the colour stands for the Raft term"], ["sign follower", "follower"], ["sign candidate", "knows no leader"], ["sign dead", "killed, or power cut"],
  ["sign message", "entries, in the colour of their sender's term"], ["sign thin", "acknowledgement"], ["sign vote", "request for a vote, or a vote"], ["sign client", "request of a client, or its answer"],
  ["sign disk", "write to the disk, with its fsync"], ["sign fault", "injected fault"], ["sign wrong", "a promise is broken"], ["sign chain", "what led to the chosen event"],
  ["entry committed synced", "entry, committed and on disk"], ["entry open synced", "on disk, not committed"], ["entry open unsynced", "not on disk yet"], ["entry saved", "covered by a checkpoint"],
];
const KEYS = [["← →", "previous or next event"], ["Shift ← →", "previous or next fault or change of leader"], ["+ − 0", "zoom in, out, whole run"], ["V", "what went wrong"], ["/", "search; Enter goes to the next match"], ["space", "play"], ["Esc", "clear the selection"],
  ["wheel", "zoom at the pointer; scroll sideways to move"]];

function showLegend(box) {
  const rows = (list, sign) => make("dl", {}, list.map(([name, text]) => [make("dt", {}, sign(name)), make("dd", {}, text)]));
  box.replaceChildren(make("form", { method: "dialog" }, make("button", { "aria-label": "Close" }, "×")),
    make("div", { class: "columns" }, make("section", {}, make("h2", {}, "Legend"), rows(SIGNS, name => make("i", { class: name, style: "--term: var(--term-1)" }, name.startsWith("entry") ? "7" : "")),
      make("p", { class: "hint" }, "A term is Raft's count of elections. Each term has at most one leader. The grey curve under a server shows how much of its log it has applied.")),
      make("section", {}, make("h2", {}, "Keys"), rows(KEYS, name => make("kbd", {}, name)))));
}
