// Numbers for people, and the conversions of keys and values. Those are byte strings: one character for each byte.

const digits = number => number >= 100 ? number.toFixed(0) : String(+number.toPrecision(number >= 10 ? 3 : 2));

function scaled(number, step, units) {
  if (number == null) return "–";
  let at = 0;
  for (; number >= step - 0.5 && at < units.length - 1; at++) number /= step;
  return digits(number) + units[at];
}

export const count = number => scaled(number, 1000, ["", "k", "M", "G"]);
export const size = bytes => scaled(bytes, 1000, [" B", " kB", " MB", " GB", " TB"]);
export const latency = microseconds => scaled(microseconds, 1000, [" µs", " ms", " s"]);
export const percent = share => Number.isFinite(share) ? `${digits(100 * share)} %` : "–";
export const clock = seconds => new Date(1000 * seconds).toLocaleTimeString([], {hourCycle: "h23"});
// With the day, unless it is today.
export function moment(seconds) {
  const date = new Date(1000 * seconds);
  return date.toDateString() === new Date().toDateString() ? clock(seconds) : `${date.toLocaleDateString([], {month: "short", day: "numeric"})}, ${clock(seconds)}`;
}
export const plural = (number, noun) => `${number.toLocaleString()} ${noun}${number === 1 ? "" : "s"}`;

export function duration(milliseconds) {
  const [length, unit] = [[864e5, "d"], [36e5, "h"], [6e4, "min"], [1e3, "s"]].find(([length]) => milliseconds >= 2 * length) ?? [1, "ms"];
  return `${Math.floor(milliseconds / length)} ${unit}`;
}

export const bytesOf = text => Array.from(new TextEncoder().encode(text), byte => String.fromCharCode(byte)).join("");

// Null if the bytes are not UTF-8.
function decoded(bytes) {
  try {
    return new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(Uint8Array.from(bytes, byte => byte.charCodeAt(0)));
  } catch {
    return null;
  }
}

// The text, if it survives a text area unchanged and hides nothing; otherwise null.
export function plainText(bytes) {
  const text = decoded(bytes);
  return text === null || /[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/.test(text) ? null : text;
}

export const escaped = bytes =>
  bytes.replace(/[^ -[\]-~]/g, byte => byte === "\\" ? "\\\\" : "\\x" + byte.charCodeAt(0).toString(16).padStart(2, "0"));

const ESCAPES = {n: "\n", r: "\r", t: "\t"};
export const unescaped = text =>
  bytesOf(text).replace(/\\(x[0-9a-f]{2}|.)/gis, (_, code) => code.length > 1 ? String.fromCharCode(parseInt(code.slice(1), 16)) : ESCAPES[code] ?? code);

export const readable = bytes => plainText(bytes) ?? escaped(bytes);

// The first bytes, without a partial character at the end.
const head = (bytes, length) => bytes.length > length ? bytes.slice(0, length).replace(/[\xc0-\xff][\x80-\xbf]{0,3}$/, "") : bytes;

export const shortened = (bytes, length) => readable(head(bytes, length)) + (bytes.length > length ? "…" : "");

// A name, with escapes for whatever would make it look like another: invisible characters, and text that is not in Unicode's normal form.
export function unambiguous(bytes, length) {
  const plain = plainText(head(bytes, length));
  const text = plain?.replace(plain === plain.normalize() ? /[\n\t\p{Cf}]/gu : /[^ -~]/gu, character => escaped(bytesOf(character))) ?? escaped(head(bytes, length));
  return {text: text + (bytes.length > length ? "…" : ""), hasEscapes: text !== plain};
}

// The key of a row in a report of the admin API.
export const keyOf = row => row.encoding === "base64" ? atob(row.key) : bytesOf(row.key);
