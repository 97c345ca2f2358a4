// What the services of the log declare, and who waits for whom.

import { h } from "./dom.js";
import { counted, visible } from "./format.js";
import { advice, badge, card, facts } from "./parts.js";

/** @typedef {{service: string, id: string, fence: number, instances: number, declares: Record<string, string[]>}} Build */

/** @param {{builds: Build[] | null, retired?: string[], findings?: import("./parts.js").Advice[]}} all */
export const services = ({ builds, retired, findings }) => [
  !!(builds?.length || retired) && h("header", null, h("span.sort", null, "log"), h("h2", null, "Services")),
  findings?.map(advice),
  builds?.map((b) => card(visible(b.service),
    h("span.count", null, `build ${visible(b.id.slice(0, 12))}, fence ${b.fence}, ${counted(b.instances, "instance")}`),
    h("div.body", null, facts(Object.entries(b.declares).map(([what, names]) => [what, names.map((name) => h("p", null, visible(name)))]))))),
  retired?.map((name) => card(visible(name), badge("plain", "retired"))),
];
