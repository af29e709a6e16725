// Charts over the last minutes or hours, as SVG at the size of the screen's pixels.

import {changed} from "./api.js";
import {card, h} from "./dom.js";
import {count, moment, plural} from "./format.js";

const LEFT = 56, RIGHT = 6;
const widths = new Map();
// The second under the pointer, in all charts at once.
let pointed = null;

// The width that the element with this id had at the last drawing. `measure` draws again if it has changed.
export function widthOf(id) {
  if (!widths.has(id)) widths.set(id, 320);
  return widths.get(id);
}

export function measure() {
  let hasChanged = false;
  for (const [id, old] of widths) {
    const width = document.getElementById(id)?.clientWidth;
    if (width && width !== old) hasChanged = widths.set(id, width);
  }
  return Boolean(hasChanged);
}

// The smallest of 1, 2, 4, 6, 10, 20 ... that is not below `value`. Half of it is a round number, too.
function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 2)));
  return power * [1, 2, 4, 6, 10].find(step => step * power >= Math.max(value, 2));
}

const ago = seconds => !seconds ? "now" : seconds % 3600 === 0 ? `−${seconds / 3600} h` : seconds % 60 === 0 ? `−${seconds / 60} min` : `−${seconds} s`;

// Without a `range` in seconds: one or two minutes while a young cluster has no more, and then five.
function timeAxis(samples, width, y, range) {
  const end = samples.at(-1)?.time ?? Math.floor(Date.now() / 1000), known = end - (samples[0]?.time ?? end);
  const [seconds, step] = range ? [range, range / 6] : known < 60 ? [60, 15] : known < 120 ? [120, 30] : [300, 60], scale = (width - LEFT - RIGHT) / (seconds - 1);
  const x = time => +(width - RIGHT - (end - time) * scale).toFixed(1);
  const labels = [5, 4, 3, 2, 1, 0].filter(steps => steps * step < seconds && (width > 420 || steps % 2 === 0)).map(steps =>
    h("text.axis", {x: x(end - step * steps), y, "text-anchor": steps ? "middle" : "end"}, ago(step * steps)));
  return {start: end - seconds, end, x, labels, timeAt: offset => Math.round(end - (width - RIGHT - offset) / scale)};
}

// `series` lists [name, function from a sample to a number or null]. `top` is the least height of the axis, and `step` the
// seconds that each sample covers.
export function chart(title, samples, series, format, {top = 0, note, unit = "", range, step = 1} = {}) {
  const id = `chart-${title.toLowerCase().replace(/\W/g, "-")}`, width = widthOf(id), height = 156, base = height - 22;
  const axis = timeAxis(samples, width, height - 4, range);
  samples = samples.filter(sample => sample.time > axis.start);
  const most = Math.max(top, ...series.flatMap(([, of]) => samples.map(sample => of(sample) || 0)));
  const limit = top === 1 ? 1 : most < 1 && top ? ceiling(100 * most) / 100 : ceiling(most);
  const y = value => +(base - (base - 8) * value / limit).toFixed(1);
  const current = samples.find(sample => pointed && Math.abs(sample.time - pointed) <= step / 2) ?? samples.at(-1);

  const lines = series.map(([, of], number) => {
    // A sample without a value interrupts the line.
    const runs = [];
    samples.forEach((sample, at) => {
      if (of(sample) == null) return;
      if (!at || of(samples[at - 1]) == null || sample.time - samples[at - 1].time > Math.max(3, step)) runs.push([]);
      runs.at(-1).push([axis.x(sample.time), y(of(sample))]);
    });
    const d = runs.map(run => `M${run.join("L")}h0`).join("");
    const area = runs.map(run => `M${run[0][0]},${base}L${run.join("L")}V${base}z`).join("");
    return h("g", {class: `series-${number}`}, number === 0 && h("path.area", {d: area}), h("path.line", {d}));
  });

  const point = time => { pointed = time; changed(); };
  return card(title, {note: pointed && current ? moment(current.time) : note},
    h("div.legend", series.map(([name, of], number) =>
      h("span", {class: `series-${number}`}, h("i"), name, h("b", current && of(current) != null ? format(of(current)) + unit : "–")))),
    h("div", {id}, h("svg.chart", {
      width, height, role: "img", "aria-label": `${title} over the last ${range ? plural(range / 3600, "hour") : "minutes"}`,
      onpointermove: event => point(axis.timeAt(event.offsetX)), onpointerleave: () => point(null),
    },
    [0, limit / 2, limit].map(value => [
      h("line.grid", {x1: LEFT, x2: width - RIGHT, y1: y(value), y2: y(value)}),
      h("text.axis", {x: LEFT - 8, y: y(value) + 4, "text-anchor": "end"}, value ? format(value) : "0")]),
    axis.labels, lines.reverse(),
    pointed && current && h("line.cursor", {x1: axis.x(current.time), x2: axis.x(current.time), y1: 4, y2: base}))));
}

let pointedCell = null;

// Accesses to each block of 128 slots, averaged over five seconds.
export function heatMap(samples, groups) {
  const STEP = 5, LEVELS = 8, BLOCKS = 128, ROW = 2, TOP = 6;
  const width = widthOf("heat"), bottom = TOP + BLOCKS * ROW, axis = timeAxis(samples, width, bottom + 18);
  const columns = new Map();
  for (const sample of samples.filter(sample => sample.time > axis.start)) {
    const start = sample.time - sample.time % STEP;
    if (!columns.has(start)) columns.set(start, {sums: new Array(BLOCKS).fill(0), seconds: 0});
    columns.get(start).seconds++;
    for (const [block, rate] of sample.heat) columns.get(start).sums[block] += rate;
  }
  const rate = (start, block) => columns.has(start) ? columns.get(start).sums[block] / columns.get(start).seconds : 0;
  const most = Math.max(1, ...[...columns.values()].map(column => Math.max(...column.sums) / column.seconds));
  const paths = new Array(LEVELS).fill("");
  for (const start of columns.keys()) {
    const left = Math.max(LEFT, Math.round(axis.x(start - 1))), right = Math.round(axis.x(Math.min(axis.end, start + STEP - 1)));
    for (let block = 0; block < BLOCKS; block++) {
      // The square root keeps ordinary blocks visible beside a hot one.
      const level = Math.ceil(LEVELS * Math.sqrt(rate(start, block) / most));
      if (level) paths[level - 1] += `M${left},${TOP + ROW * block}H${right}v${ROW}H${left}z`;
    }
  }
  let note = "Accesses by hash slot";
  if (pointedCell) {
    const {time, block} = pointedCell, owner = groups.findLast(group => parseInt(group.slots) <= 128 * block);
    note = `Slots ${128 * block}–${128 * block + 127}${owner ? `, group ${owner.number}` : ""}: ${count(rate(time - time % STEP, block))}/s`;
  }
  const onpointermove = event => {
    const block = Math.floor((event.offsetY - TOP) / ROW);
    pointedCell = block >= 0 && block < BLOCKS && event.offsetX >= LEFT ? {time: axis.timeAt(event.offsetX), block} : null;
    changed();
  };
  return card("Heat map", {note},
    h("div", {id: "heat"}, h("svg.chart", {
      width, height: bottom + 22, role: "img", "aria-label": "Accesses to each range of hash slots over the last minutes",
      onpointermove, onpointerleave: () => { pointedCell = null; changed(); },
    },
    h("rect.heat-0", {x: LEFT, y: TOP, width: width - LEFT - RIGHT, height: bottom - TOP}),
    paths.map((d, level) => h("path", {d, class: `heat-${level + 1}`})),
    [0, 32, 64, 96, 128].map(block => h("text.axis", {x: LEFT - 8, y: TOP + ROW * block + 4, "text-anchor": "end"}, Math.min(16383, 128 * block))),
    axis.labels)),
    h("div.scale", "0", h("svg", {width: 18 * 9, height: 8, "aria-hidden": "true"},
      Array.from({length: 9}, (_, level) => h("rect", {x: 18 * level, width: 18, height: 8, class: `heat-${level}`}))), `${count(most)}/s`));
}
