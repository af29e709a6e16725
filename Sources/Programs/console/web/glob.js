// What is typed into a search field, as a pattern of SCAN. The browser matches it too, where no command can.
//
// `*`, `?` and `[a-z]` are Redis's. `\xNN` is a byte. A backslash before anything but `*?[]\` stands for itself, as in `App\Jobs`.

import {bytesOf} from "./format.js";

// A piece is a byte, a Set of bytes, or one of these.
const STAR = Symbol("*"), ANY = Symbol("?");
const BYTES = Array.from({length: 256}, (_, code) => String.fromCharCode(code));
const BYTE = /\\x[0-9a-fA-F]{2}|\\[*?[\]\\]|./s.source;
const PIECE = new RegExp(`\\[(\\^?)((?:\\\\.|[^\\]\\\\])+)\\]|${BYTE}`, "gs"), RANGE = new RegExp(`(${BYTE})(?:-(${BYTE}))?`, "gs");

const byteOf = token => token.length === 4 ? BYTES[parseInt(token.slice(2), 16)] : token.at(-1);
const isByte = piece => typeof piece === "string";

function pieceOf([token, negation, members]) {
  if (members == null) return token === "*" ? STAR : token === "?" ? ANY : byteOf(token);
  const ranges = [...members.matchAll(RANGE)].map(([, first, last = first]) => [byteOf(first), byteOf(last)].sort());
  return new Set(BYTES.filter(byte => ranges.some(([low, high]) => low <= byte && byte <= high) === !negation));
}

export class Glob {
  #pieces;

  // Text without a wildcard matches whatever begins with it, or with `isAnywhere` whatever contains it.
  static parse(text, isAnywhere = false) {
    const pieces = [...bytesOf(text).matchAll(PIECE)].map(pieceOf);
    const glob = new Glob(pieces.every(isByte) ? [...isAnywhere ? [STAR] : [], ...pieces, STAR] : pieces);
    // The text as a name, in which wildcards stand for themselves.
    glob.literal = bytesOf(text).replace(new RegExp(BYTE, "gs"), byteOf);
    return glob;
  }

  static beginningWith(bytes) {
    return new Glob([...bytes, STAR]);
  }

  constructor(pieces) {
    const length = [...pieces, STAR].findIndex(piece => !isByte(piece));
    this.#pieces = pieces;
    this.prefix = pieces.slice(0, length).join("");
    // Whether it matches everything that begins with `prefix`.
    this.isPrefix = length === pieces.length - 1 && pieces[length] === STAR;
    this.source = pieces.map(piece => piece === STAR ? "*" : piece === ANY ? "?"
      : isByte(piece) ? piece.replace(/[*?[\]\\]/, "\\$&") : `[${[...piece].map(byte => `\\${byte}`).join("")}]`).join("");
  }

  // Backtracks only to the last star. A regular expression could take exponential time.
  matches(bytes) {
    const pieces = this.#pieces;
    let next = 0, star = -1, resume = 0;
    for (let at = 0; at < bytes.length;) {
      const piece = pieces[next];
      if (piece === STAR) {
        if (next === pieces.length - 1) return true;
        star = next++;
        resume = at;
      } else if (piece === bytes[at] || piece === ANY || piece instanceof Set && piece.has(bytes[at])) {
        next++;
        at++;
      } else if (star < 0) {
        return false;
      } else {
        next = star + 1;
        at = ++resume;
      }
    }
    return pieces.slice(next).every(piece => piece === STAR);
  }
}
