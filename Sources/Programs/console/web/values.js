// How each type is read in pages and edited.
//
// `read(key, position)` is the command for a page, and `page(reply, position)` returns its rows and the next position.
// A row has a byte string for each of `columns`. `fields` are those that one enters. `create`, `add`, `edit` and `remove` return commands.
// `isCurrent` asks whether a row is still as it was read, for types whose `edit` does not notice by itself.

export const PAGE = 50, STRING_PAGE = 32768;

const atomic = (...commands) => [["MULTI"], ...commands, ["EXEC"]];
const pairs = flat => flat.flatMap((name, at) => at % 2 ? [] : [[name, flat[at + 1]]]);
const scanned = rows => ([cursor, elements]) => ({rows: rows(elements), next: cursor === "0" ? null : cursor});
const ranked = rows => (reply, first = 0) => ({rows: rows(reply.slice(0, PAGE), first), next: reply.length > PAGE ? first + PAGE : null});

// A list may have moved since it was read, so an element is changed only if it is still in its place.
const CHANGE_ELEMENT = `if redis.call('LINDEX', KEYS[1], ARGV[1]) ~= ARGV[2] then return redis.error_reply('ERR The list has changed. Reload it.') end
redis.call('LSET', KEYS[1], ARGV[1], ARGV[3])
if ARGV[4] then redis.call('LREM', KEYS[1], 1, ARGV[3]) end
return 1`;

export const types = {
  string: {
    length: "STRLEN", unit: "byte", fields: ["Value"],
    read: (key, first = 0) => ["GETRANGE", key, first, first + STRING_PAGE],
    page: (bytes, first = 0) => ({rows: [[bytes.slice(0, STRING_PAGE)]], next: bytes.length > STRING_PAGE ? first + STRING_PAGE : null}),
    create: (key, [value]) => [["SET", key, value, "NX"]],
    edit: (key, [old], [value]) => [["SET", key, value, "KEEPTTL", ...old == null ? ["XX"] : ["IFEQ", old]]],
  },
  hash: {
    length: "HLEN", unit: "field", columns: ["Field", "Value"], fields: ["Field", "Value"],
    read: (key, cursor = "0") => ["HSCAN", key, cursor, "COUNT", PAGE],
    page: scanned(pairs),
    isCurrent: async (key, [field, value], call) => await call("HGET", key, field) === value,
    add: (key, [field, value]) => [["HSET", key, field, value]],
    edit: (key, [old], [field, value]) => atomic(["HSET", key, field, value], ...old === field ? [] : [["HDEL", key, old]]),
    remove: (key, [field]) => [["HDEL", key, field]],
  },
  list: {
    length: "LLEN", unit: "element", columns: ["Index", "Element"], fields: ["Element"],
    read: (key, first = 0) => ["LRANGE", key, first, first + PAGE],
    page: ranked((elements, first) => elements.map((element, at) => [String(first + at), element])),
    add: (key, [element]) => [["RPUSH", key, element]],
    edit: (key, [index, old], [element]) => [["EVAL", CHANGE_ELEMENT, 1, key, index, old, element]],
    remove: (key, [index, old]) => [["EVAL", CHANGE_ELEMENT, 1, key, index, old, `removed ${Math.random()}`, "remove"]],
  },
  set: {
    length: "SCARD", unit: "member", columns: ["Member"], fields: ["Member"],
    read: (key, cursor = "0") => ["SSCAN", key, cursor, "COUNT", PAGE],
    page: scanned(members => members.map(member => [member])),
    add: (key, [member]) => [["SADD", key, member]],
    edit: (key, [old], [member]) => atomic(["SADD", key, member], ...old === member ? [] : [["SREM", key, old]]),
    remove: (key, [member]) => [["SREM", key, member]],
  },
  zset: {
    length: "ZCARD", unit: "member", columns: ["Score", "Member"], fields: ["Score", "Member"],
    read: (key, first = 0) => ["ZRANGE", key, first, first + PAGE, "WITHSCORES"],
    page: ranked(entries => entries.map(([member, score]) => [score.double.replace(/\.0$/, ""), member])),
    add: (key, [score, member]) => [["ZADD", key, checkedScore(score), member]],
    edit: (key, [, old], [score, member]) => atomic(["ZADD", key, checkedScore(score), member], ...old === member ? [] : [["ZREM", key, old]]),
    remove: (key, [, member]) => [["ZREM", key, member]],
  },
  // Entries cannot be changed.
  stream: {
    length: "XLEN", unit: "record", columns: ["ID", "Fields"], fields: ["Field", "Value"],
    read: (key, after) => ["XRANGE", key, after ? `(${after}` : "-", "+", "COUNT", PAGE + 1],
    page: entries => ({
      rows: entries.slice(0, PAGE).map(([id, fields]) => [id, pairs(fields).map(pair => pair.join(": ")).join("\n")]),
      next: entries.length > PAGE ? entries[PAGE - 1][0] : null,
    }),
    add: (key, [field, value]) => [["XADD", key, "*", field, value]],
    remove: (key, [id]) => [["XDEL", key, id]],
  },
};

// A transaction would go on after a failed ZADD, and remove the old member.
function checkedScore(text) {
  if (!/^[+-]?inf$/i.test(text) && !(/^[-+.\de]+$/i.test(text) && Number.isFinite(+text))) throw new Error("The score must be a number.");
  return text;
}
