// The colours and emphasis that a program selects with ECMA-48's SGR sequence.

/** The colours of `pre.output` in style.css. */
const [TEXT, BACK] = [[228, 231, 234], [16, 19, 21]];
const BASIC = [
  [0, 0, 0], [235, 90, 85], [80, 190, 110], [220, 180, 70], [95, 150, 240], [200, 120, 220], [70, 190, 200], [210, 210, 210],
  [130, 135, 140], [255, 130, 125], [120, 230, 145], [250, 220, 110], [140, 185, 255], [230, 160, 250], [120, 225, 235],
  [255, 255, 255],
];
const SWITCHES = {
  1: {bold: true}, 2: {faint: true}, 3: {italic: true}, 4: {underline: true}, 7: {inverse: true},
  22: {bold: false, faint: false}, 23: {italic: false}, 24: {underline: false}, 27: {inverse: false},
  39: {text: null}, 49: {back: null},
};
/** The least contrast of readable text (WCAG level AA). */
const CONTRAST = 4.5;

export const PLAIN = {};

/** Returns the style after a sequence with these parameters, such as `1;31`. */
export function restyle(style, parameters) {
  const words = parameters.split(";");
  while (words.length) {
    const [code, ...parts] = words.shift().split(":").map(Number);
    if (code === 0) style = PLAIN;
    else if (code in SWITCHES) style = {...style, ...SWITCHES[code === 4 && parts[0] === 0 ? 24 : code]};
    else if ([38, 48, 58].includes(code)) {
      const values = parts.length ? parts : words.splice(0, Number(words[0]) === 2 ? 4 : 2).map(Number);
      // 58 is the colour of underlines.
      if (code !== 58) style = {...style, [code === 38 ? "text" : "back"]: extended(values)};
    } else if (code % 10 < 8) {
      const layer = {3: "text", 4: "back", 9: "text", 10: "back"}[Math.floor(code / 10)];
      if (layer) style = {...style, [layer]: BASIC[code % 10 + (code >= 90 ? 8 : 0)]};
    }
  }
  return style;
}

/** A colour given as red, green and blue (mode 2), or as one of 256 (mode 5). */
function extended([mode, ...values]) {
  if (!values.length || !values.every(value => value <= 255)) return null;
  if (mode === 2) return values.length >= 3 ? values.slice(-3) : null;
  const [index] = values;
  if (index < 16) return BASIC[index];
  if (index >= 232) return Array(3).fill(8 + (index - 232) * 10);
  return [36, 6, 1].map(unit => Math.floor((index - 16) / unit) % 6).map(level => level && 55 + level * 40);
}

/** Returns text in a style, as something to append to an element. */
export function styled(style, content) {
  if (style === PLAIN) return content;
  const element = document.createElement("span");
  element.textContent = content;
  const colours = [style.text ?? TEXT, style.back ?? BACK];
  const [text, back] = style.inverse ? colours.reverse() : colours;
  if (text !== TEXT || back !== BACK || style.faint) {
    element.style.color = `rgb(${readable(style.faint ? mix(text, back, 0.35) : text, back)})`;
  }
  if (back !== BACK) element.style.backgroundColor = `rgb(${back})`;
  if (style.bold) element.style.fontWeight = "bold";
  if (style.italic) element.style.fontStyle = "italic";
  if (style.underline) element.style.textDecoration = "underline";
  return element;
}

/** Lightens or darkens a colour until it stands out, since programs cannot know the background. */
function readable(text, back) {
  const [black, white] = [BASIC[0], BASIC[15]];
  const goal = contrast(white, back) > contrast(black, back) ? white : black;
  for (let share = 0; share < 1; share += 0.2) {
    const colour = mix(text, goal, share);
    if (contrast(colour, back) >= CONTRAST) return colour;
  }
  return goal;
}

const mix = (from, to, share) => from.map((value, index) => Math.round(value + (to[index] - value) * share));

function contrast(...colours) {
  const levels = colours.map(colour => {
    const [red, green, blue] = colour.map(value => value <= 10 ? value / 3294.6 : ((value / 255 + 0.055) / 1.055) ** 2.4);
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
  });
  return Math.max(...levels) / Math.min(...levels);
}
