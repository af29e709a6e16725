// Applies an edit of one key, unless what the user saw has changed.
//
// An edit is {checks, writes, needsScript}. A check is [command, expected reply, message]; the reply is bytes, a number or null.
// WATCH would need a lasting connection, and would never succeed on a hash whose other fields change all the time. So one script runs
// the checks and the writes atomically. For a user without EVAL they are separate requests; `needsScript` refuses that.

import {refusal, run, runAll} from "./api.js";

const OUTDATED = "Somebody has changed this meanwhile. Reload it.";

// ARGV has, for each step, its kind, the expected reply, the number of words, and the words. Returns the number of the check that failed, or 0.
const SCRIPT = `local at, step, writes = 1, 0, {}
while at <= #ARGV do
  local kind, expected, last = ARGV[at], ARGV[at + 1], at + 2 + ARGV[at + 2]
  local words = {unpack(ARGV, at + 3, last)}
  at, step = last + 1, step + 1
  if kind == 'write' then
    if not redis.acl_check_cmd(unpack(words)) then return redis.error_reply('NOPERM You may not run ' .. words[1] .. ' on this key') end
    writes[#writes + 1] = words
  else
    local reply = redis.call(unpack(words))
    if type(reply) == 'table' then reply = reply.ok or reply[1] end
    if kind == 'number' then reply, expected = tonumber(reply), tonumber(expected) end
    if kind == 'null' then expected = false end
    if reply ~= expected then return step end
  end
end
for _, words in ipairs(writes) do redis.call(unpack(words)) end
return 0`;

// Remembered, because each refusal is a line in ACL LOG.
let scriptRefusal = null;

// A double as a number. Redis writes infinity as "inf".
export const numberOf = text => Number(text.replace(/inf$/i, "Infinity"));

const conflict = check => new Error(check?.[2] ?? OUTDATED);

// False if the user may not run scripts.
async function applyAtomically(database, key, checks, writes) {
  const steps = [...checks.map(([words, expected]) => [expected === null ? "null" : typeof expected, expected, words.length, ...words]), ...writes.map(words => ["write", "", words.length, ...words])];
  const [reply] = await run([["EVAL", SCRIPT, 1, key, ...steps.flat()]], database);
  if (/^NOPERM .* 'eval' command/.test(reply.error)) scriptRefusal = refusal(reply);
  else if (reply.error) throw refusal(reply);
  else if (reply > 0) throw conflict(checks[reply - 1]);
  return !scriptRefusal;
}

export async function applyEdit(database, key, {checks = [], writes, needsScript}) {
  if (checks.length) {
    if (!scriptRefusal && await applyAtomically(database, key, checks, writes)) return;
    if (needsScript) throw scriptRefusal;
    const replies = await run(checks.map(([words]) => words), database);
    checks.forEach((check, at) => {
      const reply = [replies[at]].flat()[0];
      if (reply?.error) throw refusal(reply);
      if ((reply?.double ? numberOf(reply.double) : reply) !== check[1]) throw conflict(check);
    });
  }
  // One by one: an old element must stay if its replacement was not added.
  for (const words of writes) {
    const [reply] = await runAll([words], database);
    if (reply === null || reply === 0) throw conflict();
  }
}
