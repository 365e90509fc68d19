// Draws /history.json as SVG, at the width that the screen has, with times in the browser's zone.

const MINUTE = 60_000;
const MARGIN = { left: 66, right: 18, top: 8, bottom: 22 };
const LABEL_WIDTH = 66;
const COLORS = 7;
const LEVELS = ["ok", "warning", "critical"];

const round = value => Number(value.toPrecision(3)).toLocaleString();

const UNITS = {
  perSecond: { text: value => `${value >= 1e3 ? `${round(value / 1e3)}k` : round(value)}/s`, axis: linearAxis },
  bytesPerSecond: {
    text: value => value >= 1e9 ? `${round(value / 1e9)} GB/s` : value >= 1e6 ? `${round(value / 1e6)} MB/s`
      : `${round(value / 1e3)} kB/s`,
    axis: values => linearAxis([4e3, ...values]),
  },
  percent: { text: value => `${round(value)} %`, axis: () => linearAxis([100]) },
  seconds: {
    text: value => value >= 1 ? `${round(value)} s` : value >= 1e-3 ? `${round(value * 1e3)} ms`
      : `${round(value * 1e6)} µs`,
    axis: logarithmicAxis,
  },
  health: { text: value => LEVELS[value] },
};

// An axis has its ticks, and the position of a value from 0 (bottom) to 1.
function linearAxis(values) {
  const quarter = Math.max(1, ...values) / 4;
  const power = 10 ** Math.floor(Math.log10(quarter));
  const step = power * [1, 2, 2.5, 5, 10].find(factor => factor * power >= quarter);
  const steps = Math.ceil(4 * quarter / step);
  return { ticks: Array.from({ length: steps + 1 }, (_, i) => i * step), position: value => value / (steps * step) };
}

// Buckets bound what a replica can claim to seven powers of ten, so its outliers leave the other lines readable.
function logarithmicAxis(values) {
  const low = values.length ? Math.floor(Math.log10(Math.min(...values))) : -4;
  const high = Math.max(low + 1, values.length ? Math.ceil(Math.log10(Math.max(...values))) : -1);
  return {
    ticks: Array.from({ length: high - low + 1 }, (_, i) => Number(`1e${low + i}`)),
    position: value => (Math.log10(value) - low) / (high - low),
  };
}

export function clockTime(millis, withSeconds = true) {
  return new Date(millis).toLocaleTimeString([], { timeStyle: withSeconds ? "medium" : "short" });
}

function add(parent, name, attributes = {}, text = "") {
  const element = name === "svg" || parent instanceof SVGElement
    ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  Object.entries(attributes).forEach(([key, value]) => element.setAttribute(key, value));
  element.textContent = text;
  return parent.appendChild(element);
}

function colored(element, index) {
  element.style.setProperty("--color", `var(--series${index % COLORS})`);
}

class Plot {
  constructor(figure, history, plot) {
    Object.assign(this, { history, plot, unit: UNITS[plot.unit], width: figure.clientWidth });
    this.height = this.unit.axis ? 170 : 54;
    this.bottom = this.height - MARGIN.bottom;
    this.svg = add(figure, "svg", { height: this.height, role: "img", "aria-label": plot.title });
    this.legend = add(figure, "div", { class: "legend" });
    this.drawTimes();
    if (this.unit.axis) {
      this.drawLines();
    } else {
      this.drawLevels();
    }
    this.cursor = add(this.svg, "line", { class: "cursor", y1: MARGIN.top, y2: this.bottom });
  }

  x(time) {
    const { from, to } = this.history;
    return MARGIN.left + (this.width - MARGIN.left - MARGIN.right) * (time - from) / (to - from);
  }

  // Whether a sample follows the previous one without a gap.
  continues(i) {
    return i > 0 && this.history.times[i] - this.history.times[i - 1] <= this.history.maxGap;
  }

  drawTimes() {
    const pixelsPerMinute = this.x(MINUTE) - this.x(0);
    const step = MINUTE * ([1, 2, 5, 10, 15, 20].find(minutes => minutes * pixelsPerMinute >= LABEL_WIDTH) ?? 30);
    const zone = new Date(this.history.to).getTimezoneOffset() * MINUTE;
    for (let time = Math.ceil((this.history.from - zone) / step) * step + zone; time <= this.history.to; time += step) {
      const x = this.x(time);
      add(this.svg, "line", { class: "grid", x1: x, x2: x, y1: MARGIN.top, y2: this.bottom + 4 });
      if (x + LABEL_WIDTH / 2 <= this.width) {
        add(this.svg, "text", { x, y: this.height - 4, "text-anchor": "middle" }, clockTime(time, false));
      }
    }
  }

  drawLines() {
    const known = this.plot.series.flatMap(series => series.values).filter(value => value !== null);
    const axis = this.unit.axis(known);
    const y = value => this.bottom - (this.bottom - MARGIN.top) * axis.position(value);
    for (const tick of axis.ticks) {
      const at = y(tick);
      add(this.svg, "line", { class: "grid", x1: MARGIN.left, x2: this.width - MARGIN.right, y1: at, y2: at });
      add(this.svg, "text", { x: MARGIN.left - 6, y: at + 4, "text-anchor": "end" }, this.unit.text(tick));
    }
    this.plot.series.forEach(({ values }, index) => {
      // "h0" makes a dot of a sample that has no neighbour.
      const steps = values.map((value, i) => {
        if (value === null) {
          return "";
        }
        const point = `${this.x(this.history.times[i]).toFixed(1)},${y(value).toFixed(1)}`;
        return this.continues(i) && values[i - 1] !== null ? `L${point}` : `M${point}h0`;
      });
      colored(add(this.svg, "path", { class: "series", d: steps.join("") }), index);
    });
  }

  // A sample is narrower than a pixel, so the worse levels are drawn last, and two pixels wide.
  drawLevels() {
    const { times } = this.history;
    const height = this.bottom - MARGIN.top;
    LEVELS.forEach((name, level) => {
      const bars = this.plot.series[0].values.map((value, i) => {
        const right = this.x(times[i]);
        const width = Math.max(2, this.continues(i) ? right - this.x(times[i - 1]) + 0.5 : 0).toFixed(1);
        return value === level ? `M${right.toFixed(1)},${MARGIN.top}v${height}h-${width}v-${height}z` : "";
      });
      add(this.svg, "path", { class: `level ${name}`, d: bars.join("") });
    });
  }

  // The sample under the pointer; -1 in a gap.
  sampleAt(event) {
    const x = event.clientX - this.svg.getBoundingClientRect().left;
    const distances = this.history.times.map(time => Math.abs(this.x(time) - x));
    const nearest = Math.min(...distances);
    return nearest <= 8 ? distances.indexOf(nearest) : -1;
  }

  // Puts a sample's values into the legend; for -1, the latest.
  show(sample) {
    const { times } = this.history;
    const i = sample < 0 ? times.length - 1 : sample;
    this.cursor.setAttribute("transform", `translate(${sample < 0 ? -1 : this.x(times[i])})`);
    this.legend.replaceChildren();
    add(this.legend, "span", { class: "note" }, i < 0 ? "no samples yet" : clockTime(times[i]));
    this.plot.series.forEach(({ name, values }, index) => {
      const value = values[i] ?? null;
      const text = `${name}: ${value === null ? "–" : this.unit.text(value)}`;
      const key = add(this.legend, "span", { class: "key" }, text);
      if (this.unit.axis) {
        colored(key, index);
      } else if (value !== null) {
        key.classList.add(LEVELS[value]);
      }
    });
  }
}

export function drawPlots(container, hour) {
  // While the server is young, its few samples get the whole width.
  const history = { ...hour, from: Math.min(hour.times[0] ?? hour.to, hour.to - 5 * MINUTE) };
  // The page keeps its height, and so its scroll position, while the figures are rebuilt.
  container.style.minHeight = `${container.offsetHeight}px`;
  container.replaceChildren();
  const plots = history.plots.map(plot => {
    const figure = add(container, "figure", { class: plot.unit });
    add(figure, "figcaption", {}, plot.title);
    return new Plot(figure, history, plot);
  });
  const show = sample => plots.forEach(plot => plot.show(sample));
  for (const plot of plots) {
    plot.svg.onpointermove = plot.svg.onpointerdown = event => show(plot.sampleAt(event));
    plot.svg.onpointerleave = event => event.pointerType === "mouse" && show(-1);
  }
  show(-1);
  container.style.minHeight = "";
}
