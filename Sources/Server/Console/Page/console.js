// The console's behaviour: it reads the node's API into `state` and draws one view from it. Names and values come from
// clients, so they enter the page as text nodes only, never as markup. Credentials are kept in memory only.
const $ = selector => document.querySelector(selector);
const FRONT_ENDS = {grpc: 'gRPC', http: 'HTTP', resp: 'RESP', kafka: 'Kafka'};
const SAMPLES_MAX = 120, CHANGES_MAX = 50, ROWS_MAX = 200, SILENCE_MS_MAX = 6000, CALL_MS_MAX = 15000;
const WATCH_SILENCE_MS_MAX = 20000, EXCERPT_MAX = 256;
const emptyState = () =>
  ({samples: [], totals: new Map(), changes: [], keyChanges: [], lists: {}, problems: {}, prefix: '', pages: []});
let state = emptyState();

// MARK: Elements

function element(name, attributes, ...children) {
  const [tag, ...classes] = name.split('.');
  const node = tag === 'svg' || tag === 'path'
    ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  node.classList.add(...classes.filter(Boolean));
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  node.append(...children.flat(5).filter(child => child || child === 0).map(visible));
  return node;
}
const box = (name, ...children) => element(name, {}, ...children);

// Changes only the nodes that differ, so that focus, selection and a screen reader's position survive an update.
function patch(target, wanted) {
  const children = [...wanted.childNodes];
  children.forEach((child, place) => {
    const old = target.childNodes[place];
    if (!old) return target.append(child);
    if (old.isEqualNode(child)) return;
    if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, child); else old.replaceWith(child);
  });
  while (target.childNodes.length > children.length) target.lastChild.remove();
}
const show = (selector, ...children) => patch($(selector), box('div', ...children));

const count = value => value == null ? '–' : Math.round(value).toLocaleString('en');
const clock = time => new Date(time).toLocaleTimeString('en-GB');
const duration = ms => ms == null ? '–' : ms >= 1000 ? `${+(ms / 1000).toFixed(1)} s` : `${+ms.toPrecision(3)} ms`;
const sum = (items, read) => items.reduce((total, item) => total + read(item), 0);
function size(bytes) {
  if (bytes == null) return '–';
  if (bytes < 0) return `−${size(-bytes)}`;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}
// Makes control characters and direction marks visible, so that they cannot disguise a key or a name.
const visible = child => typeof child !== 'string' ? child
  : child.replace(/[\p{Cc}\p{Cf}]/gu, found => `\\u{${found.codePointAt(0).toString(16)}}`);
const bytesOf = (entry, field) => field in entry
  ? box('code', entry[field]) : [badge('base64'), box('code', entry[field + 'Base64'])];
const excerptOf = (entry, field, isCut) =>
  field in entry || field + 'Base64' in entry ? [bytesOf(entry, field), isCut && '…'] : box('span.note', 'null');
// A producer may give any number as a record's time.
const moment = time => time >= 0 && time < 253402300800000
  ? new Date(time).toISOString().replace('T', ' ').slice(0, -1) : String(time);

const badge = (text, tone = '') => box(`span.badge.${tone}`, text);
const banner = (tone, title, text) => box(`p.alert.${tone}`, box('strong', title, ': '), text);
const button = (text, action, value = '', variant = '') =>
  element(`button.${variant}`, {'data-action': action, value}, text);
const facts = pairs => box('dl.facts', pairs.map(([name, value]) => box('div', box('dt', name), box('dd', value))));
const card = (title, note, ...body) =>
  box('section.card', box('div.title', box('h2', title), box('p.note', note)), ...body);

// A column whose name begins with # holds numbers.
function table(title, note, columns, rows, whenEmpty) {
  if (!rows?.length) return card(title, note, box('p.empty', rows ? whenEmpty : 'Waiting for the node…'));
  const classOf = place => columns[place][0] === '#' ? '.number' : '';
  const head = columns.map((name, place) => element('th' + classOf(place), {scope: 'col'}, name.replace('#', '')));
  const body = rows.slice(0, ROWS_MAX).map(row => box('tr', row.map((cell, place) =>
    place ? box('td' + classOf(place), cell) : element('th', {scope: 'row'}, cell))));
  return card(title, note,
    element('div.scroll', {tabindex: 0, role: 'region', 'aria-label': title},
      box('table', box('thead', box('tr', head)), box('tbody', body))),
    rows.length > ROWS_MAX && box('p.note', `These are the first ${ROWS_MAX} rows.`));
}

const legend = name => box('span',
  element('svg.plot.legend', {'aria-hidden': true}, element(`path.${name}`, {d: 'M0 4h18'})),
  FRONT_ENDS[name], '\u2003');

function chart(title, field, format) {
  const {samples} = state, names = Object.keys(FRONT_ENDS), end = samples.at(-1)?.time ?? 0;
  const peak = Math.max(0, ...samples.flatMap(sample => names.map(name => sample[name][field] ?? 0)));
  const step = 2 * 10 ** Math.floor(Math.log10(Math.max(peak, 2) / 2)), top = Math.ceil(peak / step || 1) * step;
  const span = Math.max(10000, end - (samples[0]?.time ?? 0));
  const line = name => samples.map((sample, place) => {
    const value = sample[name][field], before = samples[place - 1];
    if (value == null) return '';
    const isJoined = before?.[name][field] != null && sample.time - before.time < SILENCE_MS_MAX;
    const point = `${100 - (end - sample.time) / span * 100} ${100 - value / top * 100}`;
    return isJoined ? `L${point}` : `M${point}h.5`;
  }).join('');
  const axis = (...labels) => element('div.note', {'aria-hidden': true}, labels.map(label => box('span', label)));
  return card(title, names.map(legend), box('div.chart', axis(format(top), format(top / 2), '0'),
    element('svg.plot',
      {viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': `The peak is ${format(peak)}`},
      element('path.grid', {d: 'M0 0h100M0 50h100M0 100h100'}),
      names.map(name => element(`path.${name}`, {d: line(name)}))),
    axis(clock(state.live.time - span), clock(state.live.time))));
}

// MARK: Views

const members = () => state.cluster?.members ?? [];
const raftGroups = () => state.cluster?.groups ?? [];
const leaderOf = group => group.leader ?? badge('no leader', 'critical');
const stateOf = member => state.lost
  ? badge(`was ${member.state}`, 'warning') : badge(member.state, member.state === 'up' ? 'good' : 'critical');
// Decides only which controls appear. The node checks each request itself.
const may = (action, kind) => !state.caller.user
  || state.caller.permissions.some(permission => permission.startsWith(`${action}:${kind}`));

function memberCard(member) {
  const {name} = member;
  const role = group => group.leader === name ? 'leader'
    : [...group.voters, ...group.learners].includes(name) ? 'follower' : 'absent';
  const led = raftGroups().filter(group => group.leader === name);
  const named = led.filter(group => !group.group.startsWith('partition')), partitions = led.length - named.length;
  return element(`article.card.member.${member.state === 'up' ? '' : 'critical'}`, {'data-member': name},
    box('div', box('div.title', box('h3', name), stateOf(member)),
      box('p.note', `${member.address} · ${member.role}`, name === state.live.node && ' · this node')),
    element('div.replicas', {'aria-hidden': true}, raftGroups().slice(0, ROWS_MAX).map(group =>
      element(`i.${role(group)}`, {title: `${group.group}: ${role(group)}, term ${group.term}`}))),
    facts([['Leads', count(member.leads)], ['Requests/s', count(state.samples.at(-1)?.nodes.get(name))],
      ['Entries behind', count(member.behind)], ['Version', member.version ?? '–']]),
    box('div.replicas', named.map(group => badge(`${group.group} · term ${group.term}`)),
      partitions > 0 && badge(`${partitions} partition${partitions > 1 ? 's' : ''}`)));
}

const roughly = seconds => seconds < 120 ? `${seconds} s`
  : seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;

function movesCard() {
  const moves = state.cluster?.moves;
  if (!moves) return null;
  const all = moves.finished + moves.partitions;
  const awaited = [...moves.waitsFor, ...moves.leaderless ? [`a leader of ${count(moves.leaderless)} of them`] : []];
  return card('Moving partitions', 'Change the rate with: cluster throttle',
    element('progress', {value: moves.finished, max: all, 'aria-label': 'Partitions that have moved'}),
    facts([['Done', `${count(moves.finished)} of ${count(all)}`], ['To copy', size(moves.bytesLeft)],
      ['Rate for each node', `${size(state.cluster.moveBytesPerSecond)}/s`],
      awaited.length ? ['Waiting for', awaited.join(', ')] : ['Time left', `about ${roughly(moves.secondsLeft)}`]]));
}

function overviewView() {
  const {live} = state, last = state.samples.at(-1), names = Object.keys(FRONT_ENDS);
  const tile = (name, value, note) => box('div.card', box('dt', name), box('dd', value), box('dd.note', note));
  const share = (items, test) => `${items.filter(test).length} of ${items.length}`;
  const total = field => count(last && sum(names, name => last[name][field]));
  const missing = members().map(member => member.name).filter(name => last && !last.nodes.has(name));
  const scope = missing.length ? `without ${missing.join(', ')}` : 'on all nodes';
  return [
    box('dl.tiles',
      tile('Members up', share(members(), member => member.state === 'up'), `as ${live.node} sees them`),
      tile('Raft groups', share(raftGroups(), group => group.leader), 'have a leader'),
      tile('Requests a second', total('rate'), `${scope} · ${total('failed')} not served`),
      tile('Free disk', size(live.freeBytes), `of ${size(live.diskBytes)} on ${live.node}`)),
    movesCard(),
    card('Cluster map', 'A square is a replica of a Raft group. A filled square is the leader.',
      box('div.columns', members().map(memberCard))),
    box('div.columns', chart('Requests a second', 'rate', count), chart('Latency, p99', 'p99', duration)),
    table('Front ends', `The cluster in the last second, ${scope}`,
      ['Protocol', '#Requests/s', '#Not served/s', '#p50', '#p99', '#In/s', '#Out/s', '#Connections'],
      names.map(frontEnd => {
        const now = last?.[frontEnd] ?? {};
        return [legend(frontEnd), count(now.rate), count(now.failed), duration(now.p50), duration(now.p99),
          size(now.received), size(now.sent), count(now.connections)];
      }))];
}

const membersView = () => [
  table('Members', `Membership version ${count(state.cluster?.version)}`,
    ['Name', 'State', 'Role', 'Address', 'Version', '#Leads', '#Votes in', '#Learns in', '#Entries behind'], [
      ...members().map(member => [member.name, stateOf(member), member.role, member.address, member.version ?? '–',
        ...[member.leads, member.votesIn, member.learnsIn, member.behind].map(count)]),
      ...(state.cluster?.applicants ?? []).map(name => [name, badge('asks to join')]),
      ...state.live.removed.map(name => [name, badge('removed', 'warning')])], 'The cluster has not formed yet.'),
  movesCard(),
  table('Raft groups', `As seen from ${state.live.node}`, ['Group', 'Leader', '#Term', 'Voters', 'Learners'],
    raftGroups().map(group => [group.group, leaderOf(group), count(group.term),
      [group.voters.join(', '), ' ', group.isJoint && badge('changing')],
      group.learners.join(', ') || '–']), 'None.'),
  table('Changes', 'Seen since this page opened', ['Time', 'Change'], state.changes, 'Nothing has changed.')];

function recordsCard(topic) {
  const {list, problem, partition} = state.records;
  const title = `Newest records of ${topic.name}${partition ? `, partition ${partition}` : ''}`;
  if (problem) return card(title, button('Try again', 'records', partition), banner('warning', 'No records', problem));
  const headers = record => [record.headers.map(header =>
    box('div.pair', excerptOf(header, 'key', header.isKeyCut), ':', excerptOf(header, 'value', header.isCut))),
    record.headerCount > record.headers.length && `and ${count(record.headerCount - record.headers.length)} more`];
  return [
    list?.problems.map(one => banner('warning', `Partition ${one.partition} was not read`, one.reason)),
    table(title,
      [list?.skipped > 0 && `From the first ${list.partitions} partitions; choose another below. `,
        partition && button('All partitions', 'records'), ' ', button('Read again', 'records', partition)],
      ['Time (UTC)', '#Partition', '#Offset', 'Key', 'Value', 'Headers', '#Size'],
      list?.records.map(record => [moment(record.time), record.partition, count(record.offset),
        excerptOf(record, 'key', record.isKeyCut), excerptOf(record, 'value', record.isCut), headers(record),
        size(record.bytes)]), list?.problems.length ? 'No record was read.' : 'There is no record.')];
}

const isCompacted = topic => topic.cleanupPolicy !== 'delete';
const topicCards = topic => [
  card(`Settings of ${topic.name}`, '', facts([['replicas', topic.replicas || 'on every member'],
    ...topic.settings.map(({name, value, isDefault}) => [name, [value, isDefault && box('span.note', ' default')]])])),
  recordsCard(topic),
  table(`Partitions of ${topic.name}`, 'Choose one to see its records. Terms and offsets are those of this node.',
    ['Partition', 'Leader', 'Replicas', '#Term', '#Start', '#End',
      ...isCompacted(topic) ? ['#Cleaned to', '#Left to clean'] : []],
    topic.details.map(partition => [button(partition.number, 'records', partition.number, 'link'), leaderOf(partition),
      partition.replicas.join(', '), ...[partition.term, partition.start, partition.end].map(count),
      ...isCompacted(topic) ? [count(partition.cleanedOffset), size(partition.dirtyBytes)] : []]))];

function topicsView() {
  const list = state.lists.topics, chosen = list?.topics.find(topic => topic.name === state.topic);
  return [
    table('Topics', list && `${count(list.total)} in all. Records and sizes count the replicas on this node.`,
      ['Name', '#Partitions', '#On this node', '#Without leader', '#Records', '#Size', 'Cleanup', '#Left to clean'],
      list?.topics.map(topic => [button(topic.name, 'topic', topic.name, 'link'),
        ...[topic.partitions, topic.held, topic.leaderless, topic.records].map(count), size(topic.bytes),
        topic.cleanupPolicy, size(topic.dirtyBytes)]),
      'There is no topic that you may see.'),
    chosen?.details && topicCards(chosen)];
}

function groupsView() {
  const list = state.lists.groups;
  return table('Consumer groups',
    list?.isComplete === false ? 'This list is not complete; see Server groups list.' : 'Lag counts unread records.',
    ['Name', 'State', '#Members', '#Partitions', '#Lag'],
    list?.groups.map(group => [group.name, badge(group.state, group.state === 'Stable' ? 'good' : ''),
      count(group.members), count(group.partitions),
      group.lag == null ? 'unknown' : (group.unseen ? 'at least ' : '') + count(group.lag)]),
    'There is no consumer group that you may see.');
}

// The key of a record, as the fields of a request.
const keyOf = ({key, keyBase64}) => ({key, keyBase64});
const bytesIn = ({value, valueBase64}) =>
  value != null ? new TextEncoder().encode(value) : Uint8Array.from(atob(valueBase64), byte => byte.charCodeAt(0));
function shortened(record) {
  const field = ['value', 'valueBase64'].find(name => name in record);
  return field && excerptOf({[field]: record[field].slice(0, EXCERPT_MAX)}, 'value',
    record.isCut || record[field].length > EXCERPT_MAX);
}

function keysView() {
  const list = state.lists.keys, mayChange = may('write', 'key') && list?.revision != null;
  const controls = record => box('span.tools', button('Edit', 'editKey', JSON.stringify(keyOf(record)), 'link'),
    button('Delete', 'deleteKey', JSON.stringify(keyOf(record)), 'link'));
  return [
    $('#search').watch.checked && table('Watched changes', state.watch?.problem ?? 'The newest come first.',
      ['Time', 'Change', 'Key', 'Value', '#Revision'], state.keyChanges.map(([time, change]) => [clock(time), ...change
        ? [badge(change.type === 'put' ? 'written' : 'deleted'), bytesOf(change, 'key'), shortened(change),
          count(change.modRevision)] : [badge('changes were missed', 'warning')]]), 'No key has changed yet.'),
    table('Keys', list?.note ?? 'The keys as this node has applied them; the leader may be ahead.',
      ['Key', 'Value', '#Size', '#Revision', 'Expires (UTC)', ...mayChange ? ['Change'] : []],
      state.problems.keys && !list ? [] : list?.records.map(record =>
        [bytesOf(record, 'key'), shortened(record), size(record.bytes), count(record.modRevision),
          record.expires != null ? moment(record.expires) : record.lease ? `with lease ${record.lease}` : '–',
          ...mayChange ? [controls(record)] : []]),
      'No keys to show.'),
    box('div.tools', state.pages.length > 0 && button('Previous page', 'page'),
      list?.next && button('Next page', 'page', list.next))];
}

const memoryCard = ({budgetBytes, allocatedBytes, uncountedBytes, uses}) =>
  table('Memory', `${size(allocatedBytes)} are allocated, of a budget of ${size(budgetBytes)}`,
    ['Use', '#Size', '#Share of the budget'], [...uses, {name: 'uncounted', bytes: uncountedBytes}].map(
      ({name, bytes}) => [name, size(bytes), `${(100 * bytes / budgetBytes).toFixed(1)} %`]));

const nodeView = () => [
  card('Options in force', `${state.live.node} of cluster ${state.cluster?.cluster ?? '–'}`,
    facts(Object.entries(state.live.options).map(([name, value]) => [name === 'backend' ? 'I/O' : name, value]))),
  state.live.memory && memoryCard(state.live.memory),
  table('Slow operations', `The latest requests that took ${state.live.slowMilliseconds} ms or more`,
    ['Time', 'Operation', 'Front end', 'Outcome', '#Duration'], state.live.slow.map(slow =>
      [clock(slow.time), slow.api, FRONT_ENDS[slow.frontEnd] ?? slow.frontEnd, slow.outcome,
        duration(slow.milliseconds)]),
    'No request was slow.'),
  table('Benchmark reports', '', ['Report'],
    state.lists.node?.reports.map(name => [button(name, 'report', name, 'link')]),
    'There are none. Start the node with --console-reports and a folder of reports.')];

// A live view needs the event stream. `list` reads what a view shows while it is open.
const query = encodeURIComponent;
const VIEWS = {
  overview: {draw: overviewView, isLive: true},
  members: {draw: membersView, isLive: true},
  topics: {draw: topicsView, list: () => read(`/console/topics?topic=${query(state.topic ?? '')}`)},
  groups: {draw: groupsView, list: () => read('/console/groups')},
  keys: {draw: keysView, list: readKeys},
  node: {draw: nodeView, isLive: true, list: () => read('/console/reports')},
};
const isOffered = name => Object.hasOwn(VIEWS, name) && (!VIEWS[name].isLive || may('read', 'cluster'));
const viewName = () => [location.hash.slice(1), 'overview', 'topics'].find(isOffered);

function draw() {
  const {caller, live, lost} = state;
  $('#app').hidden = $('nav').hidden = $('#pause').hidden = !caller;
  $('#sign-out').hidden = !caller || !state.authorization;
  if (!caller) return ['#view', '#alerts', '#link', '#notice', '#fields', '#sign-out'].forEach(part => show(part));
  const name = viewName(), view = VIEWS[name], title = $(`nav [href="#${name}"]`).textContent;
  for (const link of $('nav').children) {
    link.hidden = !isOffered(link.hash.slice(1));
    link.ariaCurrent = link.hash === `#${name}` ? 'page' : null;
  }
  document.title = `${title} · Strata`;
  $('#search').hidden = name !== 'keys';
  show('#title', title);
  show('#sign-out', `Sign out ${caller.user}`);
  show('#pause', state.isPaused ? 'Resume' : 'Pause');
  show('#link', state.isPaused ? badge('Paused', 'warning') : lost ? badge('Reconnecting', 'critical')
    : live && badge(`Live from ${live.node}`, 'good'));
  show('#actions', name === 'topics' && may('manage', 'topic') && button('Create topic', 'createTopic', '', 'primary'),
    name === 'keys' && may('write', 'key') && button('Add key', 'addKey', '', 'primary'),
    ['overview', 'members'].includes(name) && may('manage', 'cluster') && state.cluster
      && [button('Move leaders', 'moveLeaders'), button('Add member', 'addMember', '', 'primary')]);
  show('#alerts',
    lost && banner('critical', 'No updates', [lost, live && `. The page shows the state of ${clock(live.time)}.`,
      members().length > 1 && ' Each other member with an HTTP port serves this console too.']),
    live?.alerts.map(({severity, text}) => banner(severity, severity === 'critical' ? 'Critical' : 'Warning', text)),
    state.problems[name] && banner('warning', 'This list was not updated', state.problems[name]));
  show('#view', view.isLive && !live ? box('p.empty', 'Waiting for the node…') : view.draw());
}

// MARK: The node's API

const sleep = ms => new Promise(resume => setTimeout(resume, ms));
const reason = error => error.status ? error.message : 'the node does not answer';

async function call(path, body, signal = AbortSignal.timeout(CALL_MS_MAX), headers = {}) {
  const session = state;
  if (session.authorization) headers.authorization = session.authorization;
  if (body) headers['content-type'] = 'application/json';
  const response = await fetch(path,
    {method: body ? 'POST' : 'GET', body: body && JSON.stringify(body), headers, signal, cache: 'no-store'});
  if (response.ok) return response;
  const {error = `the node answers ${response.status}`, code} = await response.json().catch(() => ({}));
  if (response.status === 401 && session === state && session.caller) signOut('Your credentials are no longer valid.');
  throw Object.assign(new Error(error), {status: response.status, code});
}
const read = async path => (await call(path)).json();

// Interpolates inside a bucket, as Prometheus's histogram_quantile does. The counts are cumulative.
function quantile(share, counts, bounds) {
  if (!counts.at(-1)) return null;
  const rank = share * counts.at(-1), place = counts.findIndex(total => total >= rank);
  const low = bounds[place - 1] ?? 0, below = counts[place - 1] ?? 0;
  return low + ((bounds[place] ?? low) - low) * (rank - below) / (counts[place] - below);
}

// Adds up the nodes' rates. Each is taken on the node's own clock, between two totals of one run. So a node that is
// down, has just restarted or was long silent is left out, and the sample says who is in it.
function addSample(live) {
  const bounds = live.boundsMilliseconds, sample = {time: live.time, nodes: new Map()}, parts = [];
  for (const [name, now] of Object.entries(live.nodes)) {
    const old = state.totals.get(name), elapsed = now.elapsedMilliseconds - old?.elapsedMilliseconds;
    state.totals.set(name, now);
    if (old?.run !== now.run || !(elapsed > 0 && elapsed < SILENCE_MS_MAX)) continue;
    const own = now.frontEnds.map((totals, place) => ({...totals,
      rate: read => (read(totals) - read(old.frontEnds[place])) * 1000 / elapsed}));
    sample.nodes.set(name, sum(own, part => part.rate(totals => totals.counts.at(-1))));
    parts.push(...own);
  }
  if (!parts.length) return;
  for (const name of Object.keys(FRONT_ENDS)) {
    const own = parts.filter(part => part.frontEnd === name), rate = read => sum(own, part => part.rate(read));
    const counts = [...bounds.keys(), -1].map(bucket => rate(totals => totals.counts.at(bucket)));
    sample[name] = {
      rate: counts.at(-1), failed: rate(totals => totals.unserved), connections: sum(own, part => part.connections),
      received: rate(totals => totals.receivedBytes), sent: rate(totals => totals.sentBytes),
      p50: quantile(.5, counts, bounds), p99: quantile(.99, counts, bounds)};
  }
  state.samples = [...state.samples, sample].slice(-SAMPLES_MAX);
}

function noteChanges(before, now, time) {
  const messages = cluster => [
    ...cluster.members.flatMap(member => [`${member.name} is a ${member.role}`, `${member.name} is ${member.state}`]),
    ...cluster.groups.map(({group, leader, term}) =>
      leader ? `${leader} leads ${group} in term ${term}` : `${group} has no leader`)];
  const known = new Set(messages(before));
  const gone = before.members.filter(old => !now.members.some(member => member.name === old.name));
  const news = [...gone.map(member => `${member.name} was removed`),
    ...messages(now).filter(text => !known.has(text))];
  state.changes = [...news.map(text => [clock(time), text]), ...state.changes].slice(0, CHANGES_MAX);
}

// Yields server-sent events, each as an object of its fields. EventSource can't send an authorization header.
async function* eventsOf(path, stream, silenceMs, headers) {
  let timer = setTimeout(() => stream.abort(), CALL_MS_MAX), rest = '';
  const response = await call(path, null, stream.signal, headers);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let chunk; !(chunk = await reader.read()).done;) {
    clearTimeout(timer);
    timer = setTimeout(() => stream.abort(), silenceMs);
    const events = (rest + chunk.value).split('\n\n');
    rest = events.pop();
    for (const event of events) yield Object.fromEntries(event.split('\n').map(line => line.split(/: (.*)/s, 2)));
  }
}

async function readEvents(session) {
  for await (const {data} of eventsOf('/console/events', session.stream = new AbortController(), SILENCE_MS_MAX)) {
    if (session !== state) return;
    const live = JSON.parse(data);
    addSample(live);
    if (state.cluster && live.cluster) noteChanges(state.cluster, live.cluster, live.time);
    Object.assign(state, {live, cluster: live.cluster ?? state.cluster, lost: null});
    // A fault in drawing must not look like a lost connection.
    if (!state.isPaused) queueMicrotask(draw);
  }
}

async function follow(session) {
  for (; session === state && may('read', 'cluster'); await sleep(1000)) {
    try {
      await readEvents(session);
    } catch (error) {
      if (error.status === 403 && session === state) return signOut(error.message);
      session.lost = reason(error);
      draw();
    }
  }
}

// Reads the open page of keys. `range` names its keys for a watch.
async function readKeys() {
  const {prefix} = state, cursor = query(state.pages[0] ?? '');
  // After a change of its own, the page must not show the state before it.
  const consistency = state.hasWritten ? 'linearizable' : 'stale';
  const sized = (page, rest) =>
    ({...page, records: page.records.map(record => ({...record, bytes: bytesIn(record).length})), ...rest});
  state.hasWritten = false;
  try {
    const range = `prefix=${query(prefix)}`;
    return sized(await read(`/v1/kv?${range}&cursor=${cursor}&consistency=${consistency}`), {range});
  } catch (error) {
    if (error.code === 'needsOrder' || error.status === 403 && prefix) {
      const body = {then: prefix ? [{op: 'get', key: prefix}] : []}, isDenied = error.status === 403;
      const {revision, results} = await (await call(`/v1/txn?consistency=${consistency}`, body)).json();
      return sized(results[0] ?? {records: []}, {revision, range: `${isDenied ? 'key' : 'prefix'}=${query(prefix)}`,
        note: `${isDenied ? 'You may not list this prefix' : 'The hash log keeps no order'}: enter a whole key.`});
    }
    if (error.status !== 400 && error.status !== 503) throw error;
    // Revisions need a cluster that is upgraded, and at times a majority.
    const {keys, next} = await read(`/console/keys?prefix=${query(prefix)}&from=${cursor}`);
    return {records: keys, next, note: `The keys as this node has them, without revisions: ${error.message}.`};
  }
}

// Lists the changes after `watch.id`, and resumes there if the stream breaks.
async function followKeys(watch) {
  for (; state.watch === watch; await sleep(1000)) {
    try {
      const events = eventsOf(`/v1/watch?${watch.range}&consistency=stale`, watch.stream = new AbortController(),
        WATCH_SILENCE_MS_MAX, watch.id ? {'last-event-id': watch.id} : {});
      for await (const {event, id, data} of events) {
        const change = JSON.parse(data);
        if (state.watch !== watch) return;
        if (event === 'end') throw Object.assign(new Error(change.error), {status: 503, code: change.code});
        if (change.type) {
          state.keyChanges.unshift([Date.now(), change]);
          state.keyChanges.splice(CHANGES_MAX);
        }
        Object.assign(watch, {id, problem: null, hasNews: watch.hasNews || event !== 'progress'});
      }
    } catch (error) {
      if (error.code === 'compacted' && state.watch === watch) {
        watch.id = null;
        state.keyChanges.unshift([Date.now(), null]);
      }
      watch.problem = `The watch is interrupted: ${reason(error)}.`;
      draw();
    }
  }
}

// Watches the keys of a list from its revision on; without a list, ends the watch.
function watchKeys(list) {
  if (state.watch?.range === list?.range) return;
  state.watch?.stream.abort();
  state.watch = list?.range && {range: list.range, id: String(list.revision)};
  if (state.watch) followKeys(state.watch);
}

// Reads the open view's list, and plans the next reading. A later call replaces an earlier one.
async function refresh() {
  if (!state.caller) return;
  const name = viewName(), reading = state.reading = {}, isWatched = name === 'keys' && $('#search').watch.checked;
  if (!isWatched) watchKeys(null);
  draw();
  while (VIEWS[name].list && state.reading === reading) {
    if (state.watch) state.watch.hasNews = false;
    const [list, problem] = await VIEWS[name].list().then(found => [found], error => [null, reason(error)]);
    if (state.reading !== reading) return;
    if (list?.range && isWatched) watchKeys(list);
    if (list) state.lists[name] = list;
    state.problems[name] = problem;
    draw();
    if (name === 'node' ? list : name === 'keys' && !isWatched) return;
    const isCurrent = () => list?.range && !state.watch?.hasNews;
    do await sleep(list?.range ? 500 : 2000);
    while (state.reading === reading && (state.isPaused || document.hidden || isCurrent()));
  }
}

// Records are read on request only: a listing costs reads of the disk, and rows that move can't be studied.
async function listRecords(partition) {
  const records = state.records = {partition, list: state.records?.partition === partition ? state.records.list : null};
  draw();
  await read(`/console/records?topic=${query(state.topic)}${partition && `&partition=${partition}`}`)
    .then(list => records.list = list, error => records.problem = reason(error));
  draw();
}

function listKeys(prefix, pages) {
  if (prefix !== state.prefix) {
    watchKeys(null);
    state.keyChanges = [];
  }
  Object.assign(state, {prefix, pages});
  state.lists.keys = state.problems.keys = null;
  refresh();
}

async function signIn(authorization) {
  const session = state = {...emptyState(), authorization};
  const [caller, error] = await read('/whoami').then(found => [found], failure => [null, failure]);
  if (session !== state) return;
  if (error) {
    signOut(error.status === 401 && !authorization ? '' : reason(error));
    if (!authorization && error.status !== 401) $('#sign-in .error').append('. Reload the page to try again.');
    return;
  }
  state.caller = caller;
  const readable = caller.permissions.find(permission => permission.startsWith('read:key:')) ?? '';
  // A permission writes unusual bytes as percent escapes.
  const pattern = readable.slice('read:key:'.length).replace(/\*$/, '').replace(/[&+]/g, query);
  $('#search').start.value = state.prefix = new URLSearchParams(`p=${pattern}`).get('p');
  $('#sign-in').reset();
  $('#sign-in').hidden = true;
  if (authorization) $('main').focus({preventScroll: true});
  follow(session);
  refresh();
}

function signOut(why) {
  state.stream?.abort();
  watchKeys(null);
  state = emptyState();
  ACTIONS.close();
  draw();
  const form = $('#sign-in');
  form.hidden = false;
  form.secret.value = '';
  (form.user.value ? form.secret : form.user).focus();
  show('#sign-in .error', why);
}

// MARK: Changes

const field = (label, name, attributes) => box('label', label, element('input', {name, required: '', ...attributes}));
const choice = (label, name, options) =>
  box('label', label, element('select', {name}, options.map(option => box('option', option))));

// Nothing is sent before the person confirms. `send` returns the message that reports success.
function confirmChange(question, effect, fields, send) {
  show('#question', question);
  show('#effect', effect);
  show('#change .error');
  $('#fields').replaceChildren(...fields);
  let isSending = false;
  $('#change form').onsubmit = async event => {
    event.preventDefault();
    if (isSending) return;
    isSending = true;
    show('#change .error');
    try {
      show('#notice', banner('good', 'Done', await send(Object.fromEntries(new FormData(event.target)))));
      ACTIONS.close();
      refresh();
    } catch (error) {
      show('#change .error', error.status ? error.message : 'The node did not answer. The change may have been made.');
    }
    isSending = false;
  };
  $('#change').showModal();
}

// Changes a key only if it still has the revision that the person saw; 0 stands for no key.
async function changeKey(key, modRevision, step) {
  const body = {if: [{...key, modRevision}], then: [{...key, ...step}]};
  const {succeeded, revision} = await (await call('/v1/txn', body)).json();
  state.hasWritten = true;
  if (succeeded) return `the change has the revision ${revision}.`;
  refresh();
  throw Object.assign(new Error(modRevision ? 'The key was changed meanwhile; nothing was written. Open it again.'
    : 'This key exists; nothing was written.'), {status: 412});
}

// A text area turns a carriage return into a line feed, so such a value is edited as base64.
function valueFields(record) {
  const isText = record.value != null && !record.value.includes('\r');
  const area = element('textarea', {name: isText ? 'value' : 'valueBase64', rows: 6, spellcheck: false});
  area.value = isText ? record.value : btoa(Array.from(bytesIn(record), byte => String.fromCharCode(byte)).join(''));
  return [box('label', isText ? 'Value' : 'Value, as base64', area),
    box('label', 'Time to live: such as 30s or 2h, keep for the current one, or empty for none',
      element('input', {name: 'ttl', value: record.expires == null ? '' : 'keep', autocomplete: 'off'}))];
}
const putOf = ({value, valueBase64, ttl}) => ({op: 'put', value, valueBase64, ttl: ttl.trim() || undefined});
const recordOf = name => state.lists.keys.records.find(record => JSON.stringify(keyOf(record)) === name);

// A link can't carry credentials, so the page fetches the report and shows it in a frame that runs no script. The frame
// inherits the page's policy, which refuses inline styles; they are therefore applied through the object model.
async function openReport(name) {
  const text = await (await call(`/console/report?name=${query(name)}`)).text(), frame = $('iframe'), styles = [];
  frame.onload = () => {
    const report = frame.contentDocument;
    if (!report) return;
    const sheet = new frame.contentWindow.CSSStyleSheet();
    sheet.replaceSync(styles.join('\n'));
    report.adoptedStyleSheets = [sheet];
    for (const node of report.querySelectorAll('[data-style]')) node.style.cssText = node.dataset.style;
    for (const link of report.querySelectorAll('a[href^="#"]')) link.setAttribute('href', `about:srcdoc${link.hash}`);
  };
  frame.srcdoc = text.replace(/<style[^>]*>(.*?)<\/style>/gs, (_, rules) => styles.push(rules) && '')
    .replaceAll(' style=', ' data-style=');
  $('#report').showModal();
}

const ACTIONS = {
  skip: () => $('main').focus(),
  signOut: () => signOut(),
  close: () => document.querySelectorAll('dialog').forEach(dialog => dialog.close()),
  pause() { state.isPaused = !state.isPaused; draw(); },
  topic(name) {
    Object.assign(state, {topic: state.topic === name ? null : name, records: null});
    if (state.topic) listRecords('');
    refresh();
  },
  records: listRecords,
  page(next) { listKeys(state.prefix, next ? [next, ...state.pages] : state.pages.slice(1)); ACTIONS.skip(); },
  report: name => openReport(name).catch(error => show('#notice', banner('warning', 'No report', reason(error)))),
  theme() {
    const {dataset} = document.documentElement;
    const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
    dataset.theme = isDark ? 'light' : 'dark';
  },
  addKey: () => confirmChange('Add a key?', 'A key that exists stays as it is.',
    [field('Key', 'key', {value: state.prefix, autocomplete: 'off'}), ...valueFields({value: ''})],
    form => changeKey({key: form.key}, 0, putOf(form))),
  editKey(name) {
    const record = recordOf(name);
    confirmChange('Change this key?', bytesOf(record, 'key'), valueFields(record),
      form => changeKey(keyOf(record), record.modRevision, {...putOf(form), lease: record.lease}));
  },
  deleteKey(name) {
    const record = recordOf(name);
    confirmChange('Delete this key?', bytesOf(record, 'key'), [],
      () => changeKey(keyOf(record), record.modRevision, {op: 'delete'}));
  },
  addMember: () => confirmChange('Add a member?',
    'Start the new node with --join first. It receives a copy of the data, and a voter changes the majority.',
    [field('Name', 'name', {value: state.cluster.applicants[0] ?? ''}), choice('Role', 'role', ['voter', 'learner'])],
    body => call('/cluster/members', body).then(() => `${body.name} is being added as a ${body.role}.`)),
  moveLeaders: () => confirmChange('Move leaders?', 'Writes to a group wait for a moment while its leader changes.',
    [choice('Raft group', 'group', ['all', ...raftGroups().map(group => group.group)]),
      choice('New leader', 'to', members().filter(member => member.role === 'voter').map(member => member.name))],
    ({group, to}) => call('/cluster/transfer', group === 'all' ? {to} : {group, to})
      .then(() => `the transfer to ${to} was requested.`)),
  createTopic: () => confirmChange('Create a topic?', 'You can add partitions later, but you cannot remove them.',
    [field('Name', 'name'), field('Partitions', 'partitions', {type: 'number', min: 1, value: 1}),
      field('Replicas (0 for the default)', 'replicas', {type: 'number', min: 0, value: 0})],
    ({name, partitions, replicas}) => call('/console/topics', {name, partitions: +partitions, replicas: +replicas})
      .then(() => `the topic ${name} was created.`)),
};

document.onclick = event => {
  const control = event.target.closest('[data-action]');
  if (control) ACTIONS[control.dataset.action](control.value);
};
$('#sign-in').onsubmit = event => {
  event.preventDefault();
  const user = event.target.user.value.trim(), secret = event.target.secret.value;
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${secret}`));
  signIn(user ? `Basic ${btoa(pair)}` : `Bearer ${encodeURI(secret.trim())}`);
};
$('#search').onsubmit = $('#search').watch.onchange = event => {
  event.preventDefault();
  const prefix = $('#search').start.value;
  listKeys(prefix, event.type === 'change' && prefix === state.prefix ? state.pages : []);
};
window.onhashchange = () => { show('#notice'); refresh(); };
signIn();
