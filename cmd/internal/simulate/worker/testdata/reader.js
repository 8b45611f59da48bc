// What a reader does with the explorer and sees of it. The checks of site_test.go are written with these functions.

// settled waits until the page has done what it was asked for, and has drawn it.
async function settled() {
  while (!document.documentElement.dataset.ready) await new Promise(wake => setTimeout(wake, 10));
  await new Promise(requestAnimationFrame);
}

function visible(selector) {
  return [...document.querySelectorAll(selector)].filter(element => element.checkVisibility({ visibilityProperty: true }));
}

async function click(text) {
  const button = visible("button, summary").find(b => b.textContent.startsWith(text));
  if (!button) throw new Error(`there is no button "${text}"`);
  button.click();
  await settled();
}

function type(selector, text) {
  const [field] = visible(selector);
  field.value = text;
  for (const name of ["input", "change"]) field.dispatchEvent(new Event(name, { bubbles: true }));
}

function press(key) { document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true })); }

// travel lets a function change the address, as the browser's own controls do.
async function travel(move) {
  const moved = new Promise(wake => addEventListener("popstate", wake, { once: true }));
  move();
  await moved;
  await settled();
}

// editText changes the text of the whole plan, and runs it.
async function editText(edit) {
  await click("Change it");
  if (!visible("textarea").length) await click("The whole plan");
  type("textarea", edit(visible("textarea")[0].value));
  await click("Run this text");
}

// link returns the address of the page, once that has the present moment.
async function link() {
  while (!location.hash.endsWith(momentText(current.page))) await new Promise(wake => setTimeout(wake, 10));
  return location.hash;
}

const shown = () => `${$("title").textContent}: ${current.page.run.hash}`;

function expect(what, got, want) {
  if (!(want instanceof RegExp ? want.test(got) : got === want)) throw new Error(`${what}: got ${got}, want ${want}`);
}
