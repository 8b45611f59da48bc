// Numbers and times as people read them.

/** @typedef {(n: number) => string} Format */

const grouped = new Intl.NumberFormat('en-US', {maximumFractionDigits: 0});
const threeDigits = new Intl.NumberFormat('en-US', {notation: 'compact', maximumSignificantDigits: 3});

/** @type {Format} */
export const whole = n => grouped.format(n);

/** @type {Format} */
export const brief = n => threeDigits.format(n);

/** @type {Format} */
export const rate = n => `${n < 10 ? Number(n.toFixed(1)) : whole(n)}/s`;

/** @type {(n: number, noun: string) => string} */
export const count = (n, noun) => `${whole(n)} ${noun}${n === 1 ? '' : 's'}`;

/** @type {Format} */
export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  const value = n / 1024 ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[power]}`;
}

/** @type {[string, number][]} */
const TIME_UNITS = [['d', 86400e9], ['h', 3600e9], ['min', 60e9], ['s', 1e9], ['ms', 1e6], ['µs', 1e3], ['ns', 1]];

/** @type {Format} */
export function duration(nanos) {
  const [unit, size] = TIME_UNITS.find(([, size]) => nanos >= size) ?? ['s', 1e9];
  return `${Number((nanos / size).toFixed(1))} ${unit}`;
}

/**
 * Shows a setting, which must not be rounded: 100 s is "1 min 40 s".
 * @type {Format}
 */
export function exactDuration(nanos) {
  let rest = BigInt(nanos);
  const parts = TIME_UNITS.flatMap(([unit, size]) => {
    const n = rest / BigInt(size);
    rest %= BigInt(size);
    return n ? `${n} ${unit}` : [];
  });
  return parts.join(' ') || '0 s';
}

let serverNow = 0;

/**
 * Ages are measured by the server's clock, since the browser's may differ.
 * @param {number} millis
 */
export function setServerTime(millis) {
  serverNow = millis;
}

/** @type {(time: string) => number} */
export const secondsFromNow = time => Math.round(Math.abs(serverNow - Date.parse(time)) / 1000);

/** @type {(time: string) => string} */
export const timeFromNow = time => duration(secondsFromNow(time) * 1e9);

/** @type {(text: string, length: number) => string} */
export function shorten(text, length) {
  const letters = [...text];
  return letters.length <= length ? text : `${letters.slice(0, length - 7).join('')}…${letters.slice(-6).join('')}`;
}
