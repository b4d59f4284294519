"use strict";
// Keeps the page up to date. It asks only the node that it came from. /members answers at once with what that node knows;
// /status has the count, the copies and the alarms, and takes longer because the node asks its members.

const byId = id => document.getElementById(id);
/** An application may have mounted the routes under a prefix. */
const base = location.pathname.replace(/\/+$/, "").replace(/^\/+/, "/");
for (const link of document.querySelectorAll("footer a")) link.setAttribute("href", base + link.getAttribute("href"));
const numbers = new Intl.NumberFormat("en");
const milliseconds = time => time == null ? "–" : `${time < 10 ? time.toFixed(1) : Math.round(time)} ms`;

/** A node sends a heartbeat at least every 4 s. After two missed ones it is hung or unreachable. */
const longestSilence = 9000;

/** The last answers of /members and /status, and the cluster and the stamp that the page shows. */
let view = null, report = null, cluster = null, shown = "";

/** Asks the node. If it wants a token, the user enters one, which is kept until the tab is closed. */
async function ask(path, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = { Accept: "application/json", ...options.headers, ...token && { Authorization: `Bearer ${token}` } };
  // Without a deadline, a browser that has no free connection would queue a write and send it at any later time.
  const answer = await fetch(base + path, { signal: AbortSignal.timeout(longestSilence), ...options, headers });
  if (answer.status === 401 || answer.status === 403) askForToken(token, answer.status, await answer.clone().json().catch(() => ({})));
  return answer;
}

function askForToken(refused, status, { reason, detail }) {
  if (status === 403 && !refused && reason !== "tls_needed") return;
  // The user may have entered another one since the request.
  if (refused !== sessionStorage.getItem("token")) return;
  byId("access").hidden = false;
  if (refused) byId("refusal").textContent = `The token was refused. ${detail ?? ""}`;
  else if (reason === "tls_needed") byId("refusal").textContent ||= detail;
  // A token that is unknown here, or needs TLS, must not cross the network again with each retry.
  if (reason === "token_needed" || reason === "tls_needed") sessionStorage.removeItem("token");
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

/** The address may come to lead to another cluster, as with a new tunnel. Nothing shown or typed for one carries over. */
function showCluster(name) {
  if (cluster !== null && cluster !== name) {
    expireStatus();
    view = report = basis = null;
    samples.length = 0;
    shownHistory = "";
    for (const id of ["alarms", "ring", "copies", "rows", "tape", "entries"]) byId(id).replaceChildren();
    showNoValue();
    byId("write").reset();
    showReceipt(`This address now leads to the cluster ${name}, and no longer to ${cluster}.`, "bad");
  }
  byId("cluster").textContent = cluster = name;
}

function stampText({ generation, text, timer }) {
  return [generation, text, ...timer ? [timer.for_ms, timer.then_text] : []].join(".");
}

/** A time rounded up to seconds, as in "1h 29m 5s". */
function timeText(time) {
  const seconds = Math.ceil(time / 1000);
  const parts = [`${Math.floor(seconds / 86400)}d`, `${Math.floor(seconds / 3600) % 24}h`, `${Math.floor(seconds / 60) % 60}m`];
  while (parts[0]?.startsWith("0")) parts.shift();
  return [...parts, `${seconds % 60}s`].join(" ");
}

let countdownTimer = 0;

/** Counts down between the node's answers, each of which corrects it. Only the node says when the value changes. */
function showCountdown(stamp, since = performance.now()) {
  clearTimeout(countdownTimer);
  const left = Math.max((stamp.left_ms ?? 0) - (performance.now() - since), 0);
  byId("countdown").textContent = stamp.left_ms == null ? "" : `Timer: ${timeText(left)} left, then ${stamp.timer.then_text}.`;
  if (left > 0) countdownTimer = setTimeout(showCountdown, left % 1000 + 1, stamp, since);
}

function showValue(stamp) {
  showCountdown(stamp);
  if (shown === stampText(stamp)) return;
  shown = stampText(stamp);
  showConfirmed();
  byId("number").textContent = stamp.text;
  byId("number").classList.toggle("long", stamp.text.length > 7);
  showTitle();
  showWriter();
}

/** A hidden tab does not follow the value, so its title has none. */
function showTitle() {
  document.title = `${byId("cluster").textContent}${document.hidden ? "" : `: ${byId("number").textContent}`} · Unum`;
}

/** The node has started anew, and waits for the cluster's value. */
function showNoValue() {
  shown = "";
  showConfirmed();
  showCountdown({});
  byId("number").textContent = "?";
}

/** The stream is quicker than /members, which may still speak of an earlier stamp. */
function showWriter() {
  const origin = view?.stamp && stampText(view.stamp) === shown && view.node.origin;
  byId("origin").textContent = `Generation ${shown.split(".")[0] || "?"}${origin ? `, ${origin}` : ""}`;
}

/** The stamp shown when the user began to type. The page keeps updating, but the If-Match condition must not. */
let basis = null;

function showReceipt(text, kind = "") {
  byId("receipt").textContent = text;
  byId("receipt").className = kind;
}

/** Writes on what the page shows: a node of another cluster refuses, and so does one that stays behind the shown stamp. */
async function write(event) {
  event.preventDefault();
  const button = event.submitter?.id;
  const running = byId("countdown").textContent;
  if (running && button !== "add" && !confirm(`${running}\nThis write cancels that timer. Write anyway?`)) return;
  const query = new URLSearchParams({ wait: "all", timeout: "2s", cluster, ...shown && { seen: shown } });
  for (const name of ["for", "then"]) if (byId(name).value) query.set(name, byId(name).value);
  const path = `/${button === "add" ? "add" : "set"}/${encodeURIComponent(byId("new").value.trim())}?${query}`
    + (byId("force").checked && button !== "add" ? "&force" : "");
  showReceipt("Writing …");
  try {
    const answer = await ask(path, { method: "POST", headers: button === "swap" && { "If-Match": `"${basis}"` } });
    const result = await answer.json();
    // The user has been told the current value, and may decide again.
    if (answer.ok || answer.status === 412) basis = answer.ok ? null : answer.headers.get("ETag").slice(1, -1);
    showReceipt(answer.ok ? result.warning ?? copiesText(result) : result.detail, answer.ok && !result.warning ? "" : "bad");
    // With a dead member every write has too few copies, and a filled form would invite a second one.
    if (answer.ok || result.reason === "too_few_copies") byId("write").reset();
  } catch {
    showReceipt("The node did not answer, so the outcome is unknown. "
      + (button === "swap" ? "It is safe to press the same button again." : "If you write again, both may take effect."), "bad");
  }
  refresh();
}

async function readLinearizable() {
  try {
    const answer = await ask(`/get?linearizable&cluster=${encodeURIComponent(cluster)}`), result = await answer.json();
    if (answer.ok) showReceipt(`The voters hold ${result.text}, in generation ${result.generation}.`);
    else showReceipt(result.detail, "bad");
  } catch {
    showReceipt("The node did not answer.", "bad");
  }
}

function copiesText(receipt) {
  return `${receipt.text} was known to be on ${receipt.copies} of ${receipt.wanted} after ${milliseconds(receipt.waited_ms)}.`;
}

// The members

const isActive = member => member.status === "alive" || member.status === "suspect";

function roundTrips() {
  return view.members.filter(isActive).map(member => member.rtt_ms).filter(time => time != null)
    .sort((a, b) => a - b);
}

/** The class that gives a member its colour. */
function appearance(member) {
  if (member.status !== "alive") return member.status;
  if (member.alarms.length) return "alarmed";
  return member.self || member.convergence === "current" ? "holds" : "lacks";
}

const shapes = {
  alarmed: "M0-1.1L1.1 0L0 1.1L-1.1 0Z",
  alive: "M-1 0a1 1 0 1 0 2 0a1 1 0 1 0-2 0", suspect: "M0-1.1L1.1.9H-1.1Z", dead: "M-.8-.8L.8.8M.8-.8L-.8.8",
  replaced: "M-.8-.8L.8.8M.8-.8L-.8.8", left: "M-.6 0a.6.6 0 1 0 1.2 0a.6.6 0 1 0-1.2 0",
};
const nodes = new Map();

function drawn(name, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  return element;
}

function drawRing(members) {
  const size = Math.min(13, 190 / Math.max(members.length, 1));
  const isNamed = members.length <= 16;
  members.forEach((member, index) => {
    let node = nodes.get(member.address);
    if (!node) {
      node = { group: drawn("g", {}), shape: drawn("path", { stroke: "currentColor" }), title: drawn("title", {}) };
      node.halo = drawn("circle", { fill: "none", stroke: "currentColor" });
      node.text = drawn("text", {});
      node.group.append(node.title, node.halo, node.shape, node.text);
      nodes.set(member.address, node);
    }
    const angle = index / members.length * 2 * Math.PI - Math.PI / 2;
    node.group.setAttribute("transform", `translate(${80 * Math.cos(angle)} ${80 * Math.sin(angle)})`);
    node.shape.setAttribute("d", shapes[appearance(member)] || shapes.alive);
    node.shape.setAttribute("transform", `scale(${size})`);
    node.shape.setAttribute("stroke-width", (isActive(member) ? 1 : 2) / size);
    node.shape.setAttribute("class", appearance(member));
    node.halo.setAttribute("r", member.self ? size + 3 : 0);
    node.text.setAttribute("y", size + 9);
    node.text.textContent = isNamed ? member.name.slice(0, 12) : "";
    node.title.textContent = [member.name, member.status, ...member.alarms].join(", ");
  });
  const listed = new Set(members.map(member => member.address));
  for (const [address, node] of nodes) if (!listed.has(address)) { node.group.remove(); nodes.delete(address); }
  byId("ring").replaceChildren(...members.map(member => nodes.get(member.address).group));
}

function textElement(tag, text, name) {
  const element = document.createElement(tag);
  element.textContent = text;
  if (name) element.className = name;
  return element;
}

function cell(text, name) { return textElement("td", text ?? "–", name); }

function row(member) {
  const element = document.createElement("tr");
  const name = cell(member.name + (member.role ? ` (${member.role})` : ""));
  name.append(...member.alarms.map(alarm => textElement("small", alarm)));
  element.append(
    name, cell(member.address, "more"), cell(member.status, member.status), cell(member.version ?? "unknown", "more"),
    cell(member.text, "copy"), cell(member.generation, "more copy"), cell(milliseconds(member.rtt_ms), "more"),
    cell(member.self ? "this node" : member.convergence, `copy ${member.convergence ?? ""}`));
  return element;
}

/** A member with the copy and the alarms that /status has found. Only a member that has answered has a value. */
function withReply(member, reply) {
  const isHeard = isActive(member) && reply && isActive(reply) && reply.convergence !== "unheard";
  if (isHeard) return { alarms: [], ...reply, status: member.status };
  return { ...member, text: null, generation: null, alarms: [], convergence: isActive(member) ? "unheard" : null };
}

/** Members with alarms come first, then others in trouble. Those that left or were replaced come last. */
function rank(member) {
  return { alarmed: 0, suspect: 1, lacks: 1, dead: 2, holds: 3 }[appearance(member)] ?? 4;
}

function showMembers() {
  if (!view) return;
  const replies = new Map(report?.members.map(member => [member.address, member]));
  const members = view.members.map(member => withReply(member, replies.get(member.address)));
  drawRing(members);
  byId("rows").replaceChildren(...members.sort((a, b) => rank(a) - rank(b)).map(row));
}

/** A node may come back without voters, at the same address. */
function showVoters({ voters, voters_summary: summary }) {
  for (const id of ["swap", "add", "read"]) byId(id).hidden = !summary;
  document.querySelector("label[for=new]").textContent = summary ? "Number" : "New value";
  byId("voters").textContent = summary ? `${summary}.` : "";
  byId("voters").className = voters.some(voter => voter.state !== "voting") ? "bad" : "";
}

function show(answer) {
  showVoters(answer);
  showCluster(answer.cluster);
  byId("name").textContent = answer.members.find(member => member.self)?.name ?? "";
  if (answer.stamp) showValue({ ...answer.stamp, left_ms: answer.left_ms }); else showNoValue();
  byId("write").hidden = false;
  showTitle();
  view = answer;
  showWriter();
  showMembers();
  const trips = roundTrips();
  byId("trips").textContent = trips.length
    ? `${milliseconds(trips[trips.length >> 1])}, ${milliseconds(trips[trips.length - 1])}` : "–";
  byId("health").textContent = answer.node.local_health;
  const { sets, overwritten_writes: least, unknown_writes: unknown } = answer.node;
  const range = numbers.format(least) + (unknown ? ` to ${numbers.format(least + unknown)}` : "");
  byId("writes").textContent = `${numbers.format(sets)}; ${range}`;
}

// The status

/** How many members an alarm names, as in `unum status`. The table has all of them. */
const mostNames = 5;
/** False from when the page may have missed something until the next answer of /status. */
let isFresh = false;

/** Nothing is green, and no copy is shown, unless the last status is fresh and about the value on the page. */
function showConfirmed() {
  const isConfirmed = isFresh && report.stamp && stampText(report.stamp) === shown;
  document.body.classList.toggle("unconfirmed", !isConfirmed);
}

function expireStatus() {
  isFresh = false;
  showConfirmed();
}

function alarmItem(alarm) {
  const names = report.members.filter(member => member.alarms?.includes(alarm.name)).map(member => member.name);
  const more = names.length > mostNames ? ` and ${names.length - mostNames} more` : "";
  const element = document.createElement("li");
  element.append(textElement("b", `Alarm ${alarm.name} on ${names.slice(0, mostNames).join(", ")}${more}`));
  if (alarm.detail) element.append(textElement("p", `This node: ${alarm.detail}.`));
  element.append(textElement("p", `${alarm.remedy}.`));
  return element;
}

/** The same alarms are left alone, so that the user can select their text. */
function showAlarms() {
  const items = report.alarms.map(alarmItem);
  if (items.map(item => item.textContent).join("") !== byId("alarms").textContent) byId("alarms").replaceChildren(...items);
}

/** What the page says in place of "Live"; null if all is well. */
function trouble({ healthy, problems, count, summary, alarms }) {
  if (healthy) return null;
  const causes = [...count && count.holding < count.all ? [summary] : [], ...problems];
  return `Not healthy: ${causes.join(". ") || (alarms.length ? "see the alarms" : "a voter cannot vote")}`;
}

function showStatus(answer) {
  showCluster(answer.cluster);
  report = answer;
  isFresh = isConnected;
  const { stamp, summary } = answer, problem = trouble(answer);
  const count = (stamp ? `Value ${stamp.text}, generation ${stamp.generation}: ` : "") + `${summary}.`;
  byId("copies").textContent = [count, ...answer.notes.map(note => `Note: ${note}.`)].join(" ");
  byId("ring").setAttribute("aria-label", count);
  if (isConnected) showLink(problem ?? "Live", problem ? "warning" : "live");
  showAlarms();
  showMembers();
  showConfirmed();
}

// Polling

const memberCount = () => view?.members.length ?? 1;
const sleep = time => new Promise(resolve => setTimeout(resolve, time));

/** The JSON at a path; null after a failure. A status may wait for two rounds of pings, each of 5 ms for a member. */
async function load(path) {
  try {
    const answer = await ask(path, { signal: AbortSignal.timeout(longestSilence + memberCount() * 10) });
    return answer.ok ? await answer.json() : null;
  } catch {
    return null;
  }
}

/** Returns a function that runs `update` now and then periodically: never twice at a time, and not in a hidden tab. */
function poller(update) {
  let timer = 0, isBusy = false, isWanted = false;
  return async function poll() {
    clearTimeout(timer);
    isWanted = true;
    if (isBusy || document.hidden) return;
    isWanted = false;
    isBusy = true;
    await update().catch(reportError);
    // A burst of changes shares one request.
    await sleep(Math.max(60, memberCount()));
    isBusy = false;
    // Each status pings all members, so an idle page costs its node 100 pings a second at most.
    timer = setTimeout(poll, isWanted ? 0 : Math.max(2000, memberCount() * 10));
  };
}

const pollMembers = poller(async () => {
  const answer = await load("/members");
  if (answer) show(answer);
});

const pollStatus = poller(async () => {
  const answer = await load("/status");
  if (answer) {
    showStatus(answer);
    return measure();
  }
  expireStatus();
  if (isConnected) showLink("No status from the node: the count and the alarms are out of date", "warning");
});

function refresh() {
  pollMembers();
  pollStatus();
}

// The log

function showLine(line) {
  const time = document.createElement("time");
  time.dateTime = line.time;
  time.textContent = new Date(line.time).toLocaleTimeString();
  const element = document.createElement("li");
  element.className = line.level;
  element.append(time, line.message);
  const tape = byId("tape");
  tape.prepend(element);
  while (tape.children.length > 100) tape.lastChild.remove();
}

// The history

const origins = {
  client: entry => `written by ${entry.from ?? "a client"}`, application: () => "written by the application",
  notifier: entry => `brought by ${entry.from}${entry.via ? ` via ${entry.via}` : ""}`,
  disk: () => "read from the disk", initial: () => "the initial value", clock: () => "taken when the clock was set back",
  timer: () => "the end of a timed write",
};
let shownHistory = "", historyTimer = 0;

function historyRow(entry) {
  const { text, timer } = entry.stamp;
  const value = timer ? `${text} (for ${timeText(timer.for_ms).replace(/( 0\w)+$/, "")}, then ${timer.then_text})` : text;
  const { changed_bit: bit, repeated_until: last } = entry;
  const isHardToRead = bit !== undefined && [text, BigInt(text) ^ 1n << BigInt(bit)].some(number => /\d{4}/.test(number));
  const change = isHardToRead ? ` (bit ${bit} ${BigInt(text) >> BigInt(bit) & 1n ? "on" : "off"})` : "";
  const repeated = last && `repeated ${last.count === 1 ? "once" : `${last.count} times`} until ${new Date(last.time).toLocaleString()}`;
  const outcome = entry.overwritten_by ? `overwritten by ${stampText(entry.overwritten_by)}` : entry.outcome;
  const element = document.createElement("tr");
  element.append(
    cell(new Date(entry.time).toLocaleString()), cell(entry.stamp.generation, "more"), cell(value + change),
    cell(origins[entry.origin](entry) + (entry.token ? ` as ${entry.token}` : "") + (entry.forced ? ", forced" : "")),
    cell(repeated && outcome ? `${repeated}, ${outcome}` : outcome ?? repeated, entry.outcome ?? (repeated ? "" : "none")));
  return element;
}

/** Asks only while the list is open, because it may need a token that the rest of the page does not. */
async function refreshHistory() {
  clearTimeout(historyTimer);
  if (!byId("history").open || document.hidden) return;
  try {
    const answer = await ask("/history"), text = await answer.text();
    const needsToken = answer.status === 401 || answer.status === 403;
    byId("history-note").textContent = answer.ok ? "This node knows only its own clients; unum history asks all members."
      : needsToken ? "This needs a token with the scope admin." : `/history answers ${answer.status} here.`;
    if (text !== shownHistory) byId("entries").replaceChildren(...answer.ok ? JSON.parse(text).entries.reverse().map(historyRow) : []);
    shownHistory = text;
  } catch { /* watch() reports a lost connection. */ }
  clearTimeout(historyTimer);
  historyTimer = setTimeout(refreshHistory, 1000);
}

// This node's statistics

const samples = [];

/** Runs between two requests for the status, whose pings would count as lost while they are under way. */
async function measure() {
  if (document.hidden || samples.length && performance.now() - samples.at(-1).time < 5000) return;
  try {
    const answer = await ask("/metrics");
    const text = answer.ok ? await answer.text() : "";
    const sum = pattern => [...text.matchAll(pattern)].reduce((total, found) => total + Number(found[1]), 0);
    if (text) samples.push({
      time: performance.now(),
      sent: sum(/^unum_datagrams_total\{.*"sent"\} (\d+)$/gm),
      received: sum(/^unum_datagrams_total\{.*"received"\} (\d+)$/gm),
      pings: sum(/^unum_datagrams_total\{kind="ping",direction="sent"\} (\d+)$/gm),
      acks: sum(/^unum_datagrams_total\{kind="ack",direction="received"\} (\d+)$/gm),
    });
    if (samples.length) showRates();
  } catch { /* watch() reports a lost connection. */ }
}

function showRates() {
  while (samples.length > 2 && performance.now() - samples[0].time > 60000) samples.shift();
  const last = samples[samples.length - 1], before = samples[samples.length - 2];
  // A node that was started again counts from zero.
  if (!before || last.sent < before.sent) { samples.splice(0, samples.length - 1); return; }
  const rate = key => ((last[key] - before[key]) / (last.time - before.time) * 1000).toFixed(1);
  byId("datagrams").textContent = `${rate("sent")}, ${rate("received")}`;
  const pings = last.pings - samples[0].pings, missing = Math.max(pings - (last.acks - samples[0].acks), 0);
  byId("unanswered").textContent = pings ? `${(missing / pings * 100).toFixed(missing ? 1 : 0)} %` : "–";
}

// The connection

let isConnected = false;

/** Screen readers announce each change, so the same text is left alone. */
function showLink(text, kind = "") {
  if (byId("link").textContent !== text) byId("link").textContent = text;
  byId("link").className = kind;
}

/** Only the next answer of /status can tell whether the page is live. */
function connected(isNow) {
  const page = document.body.classList;
  if (isNow) showLink("Connected");
  else if (!page.contains("stale")) {
    showLink(`No connection since ${new Date().toLocaleTimeString()}: this page is out of date`, "warning");
  }
  isConnected = isNow;
  page.toggle("stale", !isNow);
}

/** Follows the node's events, and comes back a second after they end. An EventSource cannot send a token. */
async function watch() {
  // A browser has six connections to a host for all its tabs, so a hidden tab holds none.
  while (document.hidden) await new Promise(resolve => document.addEventListener("visibilitychange", resolve, { once: true }));
  const stream = new AbortController();
  document.addEventListener("visibilitychange", () => stream.abort(), { signal: stream.signal });
  let isLocked = false, deadline = 0;
  function expectMore() {
    clearTimeout(deadline);
    deadline = setTimeout(() => stream.abort(), longestSilence);
  }
  try {
    expectMore();
    const answer = await ask("/watch?members&log&state", { signal: stream.signal });
    isLocked = answer.status === 401 || answer.status === 403;
    if (answer.ok) {
      const source = decodeURIComponent(answer.headers.get("Unum-Cluster"));
      showCluster(source);
      // Each stream begins with the log of its node, which may have restarted.
      byId("tape").replaceChildren();
      connected(true);
      refresh();
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      let text = "";
      for (let part = await reader.read(); !part.done && source === cluster; part = await reader.read()) {
        expectMore();
        const events = (text + part.value).split("\n\n");
        text = events.pop();
        events.forEach(take);
      }
    }
  } catch { /* The page says that it is out of date. */ }
  stream.abort();
  clearTimeout(deadline);
  isConnected = false;
  expireStatus();
  if (isLocked) showLink("Waiting for a token");
  else connected(false);
  setTimeout(watch, document.hidden ? 0 : 1000);
}

function take(event) {
  const [, name, data] = /^event: (.*)\ndata: (.*)$/m.exec(event) ?? [];
  if (name === "value") { showValue(JSON.parse(data)); refresh(); }
  if (name === "member" || name === "state") refresh();
  if (name === "log") showLine(JSON.parse(data));
}

for (const id of ["picture", "figures", "past"]) byId(id).hidden = false;
byId("write").addEventListener("submit", write);
byId("new").addEventListener("input", () => { basis = byId("new").value ? basis ?? shown : null; });
byId("read").addEventListener("click", readLinearizable);
byId("access").addEventListener("submit", useToken);
byId("history").addEventListener("toggle", refreshHistory);
document.addEventListener("visibilitychange", () => { showTitle(); refresh(); refreshHistory(); });
showTitle();
refresh();
watch();
