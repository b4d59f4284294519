"use strict";
// Keeps the page up to date. It asks only the node that it came from. /members responds at once with what that node
// knows. /status has the count, the copies and the alarms, and takes longer because the node asks its members.

const byId = id => document.getElementById(id);
/** An application may have mounted the routes under a prefix. */
const base = location.pathname.replace(/\/+$/, "").replace(/^\/+/, "/");
for (const link of document.querySelectorAll("footer a")) link.setAttribute("href", base + link.getAttribute("href"));

function milliseconds(time) {
  if (time == null) return "–";
  const rounded = time < 10 ? time.toFixed(1) : Math.round(time);
  return `${rounded} ms`;
}

/** Escapes a name as the node does, so that no invisible mark in it can reverse the text around it. */
function visible(name) {
  const escape = mark => `\\u{${mark.codePointAt(0).toString(16).toUpperCase()}}`;
  return name.replaceAll("\\", "\\\\").replace(/[\p{C}\p{Zl}\p{Zp}\p{DI}]/gu, escape);
}

/** A node sends a heartbeat at least every 4 s. After two missed ones it is hung or unreachable. */
const maximumSilence = 9000;

/** The last responses of /members and /status. */
let lastMembers = null, lastStatus = null;
/** The cluster and the stamp that the page shows. */
let cluster = null, shownStamp = "";
/** Whether the cluster has voters. Until the node's first response, the page's own text says so. */
let hasVoters = byId("voters").textContent !== "";

const isDenied = response => response.status === 401 || response.status === 403;

/** Asks the node. If it wants a token, the user enters one, which is kept until the tab is closed. */
async function ask(path, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = { Accept: "application/json", ...options.headers };
  if (token) headers.Authorization = `Bearer ${token}`;
  // Without a deadline, a browser that has no free connection would queue a write and send it at any later time.
  const response = await fetch(base + path, { signal: AbortSignal.timeout(maximumSilence), ...options, headers });
  if (isDenied(response)) askForToken(token, response.status, await problemOf(response));
  return response;
}

/** The details of an error, which a proxy's error page lacks. The response can still be read afterwards. */
const problemOf = response => response.clone().json().catch(() => ({}));

function askForToken(refusedToken, status, { reason, detail }) {
  const needsTLS = reason === "tls_needed";
  // Any other 403 to a request without a token is not about tokens.
  if (status === 403 && !refusedToken && !needsTLS) return;
  // The user may have entered another one since the request.
  if (refusedToken !== sessionStorage.getItem("token")) return;
  byId("access").hidden = false;
  // No token can work here, and one that is typed would cross the network in cleartext.
  byId("token-field").hidden = needsTLS;
  if (refusedToken) byId("refusal").textContent = detail ?? `${location.host} refused the token.`;
  else if (needsTLS) byId("refusal").textContent ||= detail;
  // A token that is unknown here, or needs TLS, must not cross the network again with each retry.
  if (reason === "token_needed" || needsTLS) sessionStorage.removeItem("token");
}

function useToken(event) {
  event.preventDefault();
  sessionStorage.setItem("token", byId("token").value.trim());
  byId("token").value = "";
  byId("access").hidden = true;
  byId("refusal").textContent = "";
  showReceipt("");
  refresh();
}

// The value

/** The address may lead to another cluster later, as with a new tunnel. Then clear all that was shown or typed. */
function showCluster(name) {
  if (cluster !== null && cluster !== name) {
    expireStatus();
    lastMembers = lastStatus = expectedStamp = null;
    shownHistory = "";
    for (const id of ["alarms", "ring", "copies", "rows", "tape", "entries"]) byId(id).replaceChildren();
    showNoValue();
    byId("write").reset();
    showReceipt(`This address now leads to the cluster ${visible(name)}, and no longer to ${visible(cluster)}.`, "bad");
  }
  cluster = name;
  byId("cluster").textContent = visible(name);
}

function stampText({ generation, text, timer }) {
  const parts = [generation, text];
  if (timer) parts.push(timer.for_ms, timer.then_text);
  return parts.join(".");
}

/** The day of the release, 2026-11-21, in microseconds since 1970. A lower generation is a count, not a time. */
const earliestWriteTime = 1795219200000000;

/** When a stamp was written; null if its generation does not say that. Voters count by one. */
function writeTime(generation) {
  if (hasVoters || generation < earliestWriteTime) return null;
  return new Date(Math.floor(generation / 1000));
}

/** "written 2027-01-05T12:00:00.123Z" or "generation 7", as in `unum status`. */
function writtenText(generation) {
  const time = writeTime(generation);
  return time ? `written ${time.toISOString()}` : `generation ${generation}`;
}

/** A time rounded up to seconds, as in "1h 29m 5s". */
function timeText(time) {
  const seconds = Math.ceil(time / 1000);
  const days = Math.floor(seconds / 86400);
  const hours = Math.floor(seconds / 3600) % 24;
  const minutes = Math.floor(seconds / 60) % 60;
  const parts = [`${days}d`, `${hours}h`, `${minutes}m`];
  while (parts[0]?.startsWith("0")) parts.shift();
  return [...parts, `${seconds % 60}s`].join(" ");
}

let countdownTimer = 0;

/** Counts down between the node's responses, each of which corrects it. Only the node says when the value changes. */
function showCountdown(stamp, since = performance.now()) {
  clearTimeout(countdownTimer);
  if (stamp.left_ms == null) {
    byId("countdown").textContent = "";
    return;
  }
  const elapsed = performance.now() - since;
  const left = Math.max(stamp.left_ms - elapsed, 0);
  byId("countdown").textContent = `Timer: ${timeText(left)} left, then ${stamp.timer.then_text}.`;
  const untilNextSecond = left % 1000 + 1;
  if (left > 0) countdownTimer = setTimeout(showCountdown, untilNextSecond, stamp, since);
}

function showValue(stamp) {
  showCountdown(stamp);
  if (shownStamp === stampText(stamp)) return;
  shownStamp = stampText(stamp);
  showConfirmed();
  byId("number").textContent = stamp.text;
  byId("number").classList.toggle("long", stamp.text.length > 7);
  showTitle();
  showWriter();
}

/** A hidden tab does not follow the value, so its title has only the warning sign. */
function showTitle() {
  let title = byId("cluster").textContent;
  if (!document.hidden) title += `: ${byId("number").textContent}`;
  if (byId("verdict").matches(".warning:not(:empty)")) title = `⚠ ${title}`;
  document.title = `${title} · Unum`;
}

/** The node has started anew, and waits for the cluster's value. */
function showNoValue() {
  shownStamp = "";
  showConfirmed();
  showCountdown({});
  byId("number").textContent = "?";
}

/** The stream is quicker than /members, which may still report an earlier stamp. */
function showWriter() {
  const written = shownStamp ? writtenText(Number(shownStamp.split(".")[0])) : "generation ?";
  let text = written[0].toUpperCase() + written.slice(1);
  if (isShown(lastMembers?.stamp) && lastMembers.node.origin) text += `, ${lastMembers.node.origin}`;
  byId("origin").textContent = text;
}

function isShown(stamp) {
  return Boolean(stamp) && stampText(stamp) === shownStamp;
}

/** The stamp shown when the user began to type. The page keeps updating, but the If-Match condition must not. */
let expectedStamp = null;

function showReceipt(text, kind = "") {
  byId("receipt").textContent = text;
  byId("receipt").className = kind;
}

/** The path names what the page shows, so a node refuses if it is in another cluster, or stays behind that stamp. */
function writePath(button) {
  const query = new URLSearchParams({ wait: "all", timeout: "2s", cluster });
  if (shownStamp) query.set("seen", shownStamp);
  for (const name of ["for", "then"]) {
    const text = byId(name).value.trim();
    if (text) query.set(name, text);
  }
  const value = encodeURIComponent(byId("new").value.trim());
  const route = button === "add" ? "add" : "set";
  return `/${route}/${value}?${query}`;
}

function showWriteResult(response, result) {
  if (response.ok) {
    expectedStamp = null;
    showReceipt(copiesText(result));
  } else if (result.shortfalls?.join() === "too_few_copies") {
    // The node's text speaks of required nodes, but only the page has asked for all of them.
    showReceipt(`Written, on ${result.copies} of ${result.wanted} nodes.`, "bad");
  } else {
    // The condition failed. The error tells the user the current value, so the next attempt is based on that.
    if (response.status === 412) expectedStamp = response.headers.get("ETag").slice(1, -1);
    showReceipt(result.detail, "bad");
  }
  // With a dead member every write has too few copies, and a filled form would invite a second one.
  if (response.ok || result.reason === "too_few_copies") byId("write").reset();
}

/** A node refuses a write that arrives long after its sending time, because we may have given up on it by then. */
async function sendWrite(path, headers) {
  const sentAtMicroseconds = Date.now() * 1000;
  const response = await ask(path, { method: "POST", headers: { ...headers, "Unum-Sent": sentAtMicroseconds } });
  if (response.ok || (await problemOf(response)).reason !== "stalled") return response;
  // We are still waiting. With a slow path or a wrong clock, a new sending time would look late too.
  return ask(path, { method: "POST", headers });
}

async function write(event) {
  event.preventDefault();
  const button = event.submitter?.id;
  const countdown = byId("countdown").textContent;
  if (countdown && button !== "add") {
    const isConfirmed = confirm(`${countdown}\nThis write cancels that timer. Write anyway?`);
    if (!isConfirmed) return;
  }
  const path = writePath(button);
  const isSwap = button === "swap";
  const headers = isSwap ? { "If-Match": `"${expectedStamp}"` } : {};
  showReceipt("Writing …");
  try {
    const response = await sendWrite(path, headers);
    showWriteResult(response, await response.json());
  } catch {
    const advice = isSwap ? "It is safe to press the same button again." : "If you write again, both may take effect.";
    showReceipt(`The value may or may not be written: ${location.host} did not answer. ${advice}`, "bad");
  }
  refresh();
}

async function readLinearizable() {
  try {
    const response = await ask(`/get?linearizable&cluster=${encodeURIComponent(cluster)}`);
    const result = await response.json();
    if (response.ok) showReceipt(`The voters hold ${result.text}, in generation ${result.generation}.`);
    else showReceipt(result.detail, "bad");
  } catch {
    showReceipt(`${location.host} did not answer.`, "bad");
  }
}

function copiesText(receipt) {
  return `Written: ${receipt.text} was on ${receipt.copies} of ${receipt.wanted} nodes after ${milliseconds(receipt.waited_ms)}.`;
}

// The members

const isActive = member => member.status === "alive" || member.status === "suspect";

/** The class that gives a member its colour. */
function appearance(member) {
  if (member.status !== "alive") return member.status;
  if (member.alarms.length) return "alarmed";
  if (member.self || member.convergence === "current") return "holds";
  return "lacks";
}

const shapes = {
  alarmed: "M0-1.1L1.1 0L0 1.1L-1.1 0Z",
  alive: "M-1 0a1 1 0 1 0 2 0a1 1 0 1 0-2 0", suspect: "M0-1.1L1.1.9H-1.1Z", dead: "M-.8-.8L.8.8M.8-.8L-.8.8",
  replaced: "M-.8-.8L.8.8M.8-.8L-.8.8", left: "M-.6 0a.6.6 0 1 0 1.2 0a.6.6 0 1 0-1.2 0",
};
const nodes = new Map();

function svgElement(name, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  return element;
}

const ringRadius = 80, maximumShapeSize = 13, maximumNamedMembers = 16, maximumLabelLength = 12;

function drawRing(members) {
  // The shapes shrink so that they all fit on the ring.
  const size = Math.min(maximumShapeSize, 190 / Math.max(members.length, 1));
  const isNamed = members.length <= maximumNamedMembers;
  members.forEach((member, index) => {
    let node = nodes.get(member.address);
    if (!node) {
      node = { group: svgElement("g", {}), shape: svgElement("path", { stroke: "currentColor" }), title: svgElement("title", {}) };
      node.halo = svgElement("circle", { fill: "none", stroke: "currentColor" });
      node.text = svgElement("text", {});
      node.group.append(node.title, node.halo, node.shape, node.text);
      nodes.set(member.address, node);
    }
    // The first member is at the top.
    const angle = index / members.length * 2 * Math.PI - Math.PI / 2;
    node.group.setAttribute("transform", `translate(${ringRadius * Math.cos(angle)} ${ringRadius * Math.sin(angle)})`);
    node.shape.setAttribute("d", shapes[appearance(member)] || shapes.alive);
    node.shape.setAttribute("transform", `scale(${size})`);
    const strokeWidth = isActive(member) ? 1 : 2;
    node.shape.setAttribute("stroke-width", strokeWidth / size);
    node.shape.setAttribute("class", appearance(member));
    node.halo.setAttribute("r", member.self ? size + 3 : 0);
    node.text.setAttribute("y", size + 9);
    node.text.textContent = isNamed ? visible(member.name).slice(0, maximumLabelLength) : "";
    node.title.textContent = [visible(member.name), member.status, ...member.alarms].join(", ");
  });
  const listed = new Set(members.map(member => member.address));
  for (const [address, node] of nodes) {
    if (listed.has(address)) continue;
    node.group.remove();
    nodes.delete(address);
  }
  byId("ring").replaceChildren(...members.map(member => nodes.get(member.address).group));
}

function textElement(tag, text, name) {
  const element = document.createElement(tag);
  element.textContent = text;
  if (name) element.className = name;
  return element;
}

function cell(text, name) { return textElement("td", text ?? "–", name); }

/** When a member's value was written, or else its generation. Without voters, generation 0 was never written. */
function generationText(generation) {
  if (generation == null || (generation === 0 && !hasVoters)) return null;
  return writeTime(generation)?.toISOString() ?? generation;
}

function row(member) {
  const element = document.createElement("tr");
  const role = member.role ? ` (${member.role})` : "";
  const copy = member.self ? "this node" : member.convergence;
  const name = cell(visible(member.name) + role);
  name.append(...member.alarms.map(alarm => textElement("small", alarm)));
  element.append(
    name, cell(member.address, "more"), cell(member.status, member.status), cell(member.version ?? "unknown", "more"),
    cell(member.text, "copy"), cell(generationText(member.generation), "more copy"),
    cell(milliseconds(member.rtt_ms), "more"), cell(copy, `copy ${member.convergence ?? ""}`));
  return element;
}

/** A member with the copy and the alarms that /status has found. Only a member that has responded has a value. */
function withReply(member, reply) {
  const withoutValue = { ...member, text: null, generation: null, alarms: [] };
  if (!isActive(member)) return { ...withoutValue, convergence: null };
  const hasResponded = reply && isActive(reply) && reply.convergence !== "unheard";
  if (!hasResponded) return { ...withoutValue, convergence: "unheard" };
  return { alarms: [], ...reply, status: member.status };
}

/** Members with alarms come first, then others in trouble. Those that left or were replaced come last. */
function rank(member) {
  const ranks = { alarmed: 0, suspect: 1, lacks: 1, dead: 2, holds: 3, other: 4 };
  return ranks[appearance(member)] ?? ranks.other;
}

function showMembers() {
  if (!lastMembers) return;
  const replies = new Map(lastStatus?.members.map(member => [member.address, member]));
  const members = lastMembers.members.map(member => withReply(member, replies.get(member.address)));
  drawRing(members);
  byId("rows").replaceChildren(...members.sort((a, b) => rank(a) - rank(b)).map(row));
}

/** A node may come back without voters, at the same address. */
function showVoters({ voters, voters_summary: summary }) {
  // The history has other columns with voters, so it must be drawn again.
  if (hasVoters !== Boolean(summary)) shownHistory = "";
  hasVoters = Boolean(summary);
  for (const id of ["swap", "add", "read", "history-generation"]) byId(id).hidden = !hasVoters;
  byId("generation-heading").textContent = hasVoters ? "Generation" : "Written";
  document.querySelector("label[for=new]").textContent = hasVoters ? "Number" : "New value";
  byId("voters").textContent = summary ? `${summary}.` : "";
  byId("voters").className = voters.some(voter => voter.state !== "voting") ? "bad" : "";
}

function show(response) {
  showVoters(response);
  showCluster(response.cluster);
  byId("name").textContent = visible(response.members.find(member => member.self)?.name ?? "");
  if (response.stamp) showValue({ ...response.stamp, left_ms: response.left_ms });
  else showNoValue();
  byId("write").hidden = false;
  showTitle();
  lastMembers = response;
  showWriter();
  showMembers();
}

// The status

/** How many members an alarm names, as in `unum status`. The table has all of them. */
const maximumNames = 5;
/** Whether the last status is up to date. Once the page may have missed a change, it is false until the next one. */
let isFresh = false;

/** Nothing is green, and no copy is shown, unless the last status is fresh and about the value on the page. */
function showConfirmed() {
  const isConfirmed = isFresh && isShown(lastStatus.stamp);
  document.body.classList.toggle("unconfirmed", !isConfirmed);
}

function expireStatus() {
  isFresh = false;
  showConfirmed();
}

function alarmItem(alarm) {
  const names = lastStatus.members.filter(member => member.alarms?.includes(alarm.name)).map(member => visible(member.name));
  const more = names.length > maximumNames ? ` and ${names.length - maximumNames} more` : "";
  const element = document.createElement("li");
  element.append(textElement("b", `Alarm ${alarm.name} on ${names.slice(0, maximumNames).join(", ")}${more}`));
  if (alarm.detail) element.append(textElement("p", `${alarm.detail}.`));
  element.append(textElement("p", `${alarm.remedy}.`));
  return element;
}

/** The same alarms are left alone, so that the user can select their text. */
function showAlarms() {
  const items = lastStatus.alarms.map(alarmItem);
  const text = items.map(item => item.textContent).join("");
  if (text !== byId("alarms").textContent) byId("alarms").replaceChildren(...items);
}

/** Screen readers announce each change, so the same text is left alone. */
function showVerdict(text, kind = "") {
  if (byId("verdict").textContent !== text) byId("verdict").textContent = text;
  byId("verdict").className = kind;
  showTitle();
}

/** While a visible page has no stream, its banner says that instead of the status. A hidden tab needs no stream. */
const isStreamMissing = () => !isConnected && !document.hidden;

/** The verdict on a cluster that is not healthy; null if all is well. */
function trouble({ healthy, problems, alarms }) {
  if (healthy) return null;
  if (problems.length) return `Not healthy. ${problems.map((problem) => problem.detail).join(". ")}.`;
  if (alarms.length) return "Not healthy: see the alarms";
  return "Not healthy: a voter cannot vote";
}

function showStatus(response) {
  showVoters(response);
  showCluster(response.cluster);
  lastStatus = response;
  isFresh = isConnected;
  const { stamp, summary } = response;
  const problem = trouble(response);
  const value = stamp ? `Value ${stamp.text}, ${writtenText(stamp.generation)}: ` : "";
  const count = `${value}${summary}.`;
  byId("copies").textContent = [count, ...response.notes.map(note => `Note: ${note}.`)].join(" ");
  byId("ring").setAttribute("aria-label", count);
  if (!isStreamMissing()) {
    if (problem) showVerdict(problem, "warning");
    else showVerdict("Healthy", "healthy");
  }
  showAlarms();
  showMembers();
  showConfirmed();
}

// Polling

const memberCount = () => lastMembers?.members.length ?? 1;
const sleep = time => new Promise(resolve => setTimeout(resolve, time));

/** The JSON at a path; null after a failure. A status may wait for two rounds of pings, each taking 5 ms per member. */
async function load(path) {
  try {
    const response = await ask(path, { signal: AbortSignal.timeout(maximumSilence + memberCount() * 10) });
    return response.ok ? await response.json() : null;
  } catch {
    return null;
  }
}

/** A hidden tab polls only for the warning sign in its title. Browsers would soon slow a shorter timer down to this. */
const hiddenTabInterval = 60000;

function idleInterval() {
  if (document.hidden) return hiddenTabInterval;
  // Each status pings all members, so an idle page costs its node 100 pings a second at most.
  return Math.max(2000, memberCount() * 10);
}

/** Returns a function that runs `update` now and then periodically, but never twice at a time. */
function poller(update) {
  let timer = 0, isBusy = false, isWanted = false;
  return async function poll() {
    clearTimeout(timer);
    isWanted = true;
    if (isBusy) return;
    isWanted = false;
    isBusy = true;
    await update().catch(reportError);
    // A burst of changes shares one request.
    await sleep(Math.max(60, memberCount()));
    isBusy = false;
    timer = setTimeout(poll, isWanted ? 0 : idleInterval());
  };
}

const pollMembers = poller(async () => {
  const response = await load("/members");
  if (response) show(response);
});

const pollStatus = poller(async () => {
  const response = await load("/status");
  if (response) {
    showStatus(response);
    return;
  }
  expireStatus();
  if (!isStreamMissing()) showVerdict("No status from the node: the count and the alarms are out of date", "warning");
});

function refresh() {
  pollMembers();
  pollStatus();
}

// The log

const maximumLogLines = 100;

function showLine(line) {
  const time = document.createElement("time");
  time.dateTime = line.time;
  time.textContent = new Date(line.time).toLocaleTimeString();
  const element = document.createElement("li");
  element.className = line.level;
  element.append(time, line.message);
  const tape = byId("tape");
  tape.prepend(element);
  while (tape.children.length > maximumLogLines) tape.lastChild.remove();
}

// The history

const origins = {
  client: entry => `written by ${entry.from ?? "a client"}`,
  application: () => "written by the application",
  notifier({ from, via }) {
    if (!from) return `sent by ${via ?? "a client"}`;
    return via ? `brought by ${from} via ${via}` : `brought by ${from}`;
  },
  disk: () => "read from the disk",
  initial: () => "the initial value",
  clock: () => "taken when the clock was set back",
  timer: () => "the end of a timed write",
};
let shownHistory = "", historyTimer = 0;

function valueText({ text, timer }) {
  if (!timer) return text;
  const trailingZeroUnits = /( 0\w)+$/;
  const duration = timeText(timer.for_ms).replace(trailingZeroUnits, "");
  return `${text} (for ${duration}, then ${timer.then_text})`;
}

/** Names the bit that a write changed, if the old or the new value has too many digits to see that at a glance. */
function changedBitText(entry) {
  if (entry.changed_bit === undefined) return "";
  const mask = 1n << BigInt(entry.changed_bit);
  const newValue = BigInt(entry.stamp.text);
  const oldValue = newValue ^ mask;
  const fourDigits = /\d{4}/;
  if (!fourDigits.test(newValue) && !fourDigits.test(oldValue)) return "";
  const isOn = (newValue & mask) !== 0n;
  const state = isOn ? "on" : "off";
  return ` (bit ${entry.changed_bit} ${state})`;
}

function originText(entry) {
  let text = origins[entry.origin](entry);
  if (entry.token) text += ` as ${entry.token}`;
  if (entry.forced) text += ", forced";
  return visible(text);
}

/** When an entry's value was written, or else when the node got it. The generation of a timer's end is not its time. */
function entryTime({ origin, stamp, time }) {
  const written = origin === "timer" ? null : writeTime(stamp.generation);
  return (written ?? new Date(time)).toLocaleString();
}

function overwrittenText({ text, generation }) {
  const time = writeTime(generation);
  const when = time ? `written ${time.toLocaleString()}` : `generation ${generation}`;
  return `overwritten by ${text}, ${when}`;
}

function outcomeCell(entry) {
  const loss = entry.outcome;
  const outcome = entry.overwritten_by ? overwrittenText(entry.overwritten_by) : loss;
  const repeats = entry.repeated_until;
  if (!repeats) return cell(outcome, loss ?? "none");
  const times = repeats.count === 1 ? "once" : `${repeats.count} times`;
  const until = writeTime(repeats.generation) ?? new Date(repeats.time);
  let text = `repeated ${times} until ${until.toLocaleString()}`;
  if (outcome) text += `, ${outcome}`;
  return cell(text, loss);
}

function historyNote(response) {
  if (response.ok) return "This node knows only its own clients; unum history asks all members.";
  if (isDenied(response)) return "This needs a token with the scope admin.";
  return `/history answers ${response.status} here.`;
}

function historyRow(entry) {
  const element = document.createElement("tr");
  element.append(cell(entryTime(entry)));
  if (hasVoters) element.append(cell(entry.stamp.generation, "more"));
  element.append(cell(valueText(entry.stamp) + changedBitText(entry)), cell(originText(entry)), outcomeCell(entry));
  return element;
}

/** Asks only while the list is open, because it may need a token that the rest of the page does not. */
async function refreshHistory() {
  clearTimeout(historyTimer);
  if (!byId("history").open || document.hidden) return;
  try {
    const response = await ask("/history");
    const text = await response.text();
    byId("history-note").textContent = historyNote(response);
    if (text !== shownHistory) {
      const entries = response.ok ? JSON.parse(text).entries : [];
      byId("entries").replaceChildren(...entries.reverse().map(historyRow));
    }
    shownHistory = text;
  } catch { /* watch() reports a lost connection. */ }
  clearTimeout(historyTimer);
  historyTimer = setTimeout(refreshHistory, 1000);
}

// The connection

let isConnected = false;
/** The time of day at which the stream was lost; null while it is open. */
let disconnectedAt = null;

function setConnected(isNowConnected) {
  isConnected = isNowConnected;
  if (isConnected) disconnectedAt = null;
  else disconnectedAt ??= new Date().toLocaleTimeString();
  byId("link").textContent = isConnected ? "Live" : "";
  document.body.classList.toggle("stale", !isConnected);
}

const showPendingVerdict = () => showVerdict("Asking the members …");

/** Why the node refuses the page if it asks for no token, as when the browser's address is not nearby; else null. */
async function refusalText(response) {
  if (response.status !== 403 || !byId("access").hidden) return null;
  const { detail } = await response.json().catch(() => ({}));
  return `This page is out of date: ${detail ?? `${location.host} refuses it`}`;
}

/** Follows the node's events, and comes back a second after they end. An EventSource cannot send a token. */
async function watch() {
  // A browser has six connections to a host for all its tabs, so a hidden tab holds none.
  while (document.hidden) {
    await new Promise(resolve => document.addEventListener("visibilitychange", resolve, { once: true }));
    showPendingVerdict();
  }
  const stream = new AbortController();
  document.addEventListener("visibilitychange", () => stream.abort(), { signal: stream.signal });
  let isLocked = false, refusal = null, deadline = 0;
  function resetDeadline() {
    clearTimeout(deadline);
    deadline = setTimeout(() => stream.abort(), maximumSilence);
  }
  try {
    resetDeadline();
    const response = await ask("/watch?members&log&state", { signal: stream.signal });
    isLocked = isDenied(response);
    refusal = await refusalText(response);
    if (response.ok) {
      const source = decodeURIComponent(response.headers.get("Unum-Cluster"));
      showCluster(source);
      // Each stream begins with the log of its node, which may have restarted.
      byId("tape").replaceChildren();
      setConnected(true);
      showPendingVerdict();
      refresh();
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let text = "";
      while (true) {
        const part = await reader.read();
        if (part.done || source !== cluster) break;
        resetDeadline();
        const events = (text + part.value).split("\n\n");
        // The last element is the beginning of an event that is still arriving.
        text = events.pop();
        events.forEach(eventReceived);
      }
    }
  } catch { /* The page says that it is out of date. */ }
  stream.abort();
  clearTimeout(deadline);
  setConnected(false);
  expireStatus();
  if (refusal) showVerdict(refusal, "warning");
  else if (isLocked) showVerdict(byId("token-field").hidden ? "" : "Waiting for a token");
  else if (!document.hidden) showVerdict(`No connection since ${disconnectedAt}: this page is out of date`, "warning");
  setTimeout(watch, document.hidden ? 0 : 1000);
}

function eventReceived(event) {
  const [, name, data] = /^event: (.*)\ndata: (.*)$/m.exec(event) ?? [];
  if (name === "value") { showValue(JSON.parse(data)); refresh(); }
  if (name === "member" || name === "state") refresh();
  if (name === "log") showLine(JSON.parse(data));
}

for (const id of ["picture", "past"]) byId(id).hidden = false;
byId("write").addEventListener("submit", write);
byId("new").addEventListener("input", () => {
  if (byId("new").value) expectedStamp ??= shownStamp;
  else expectedStamp = null;
});
byId("read").addEventListener("click", readLinearizable);
byId("access").addEventListener("submit", useToken);
byId("history").addEventListener("toggle", refreshHistory);
document.addEventListener("visibilitychange", () => { showTitle(); refresh(); refreshHistory(); });
showTitle();
refresh();
watch();
