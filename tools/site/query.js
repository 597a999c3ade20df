// Converts a search, which may be a question, to Lunr's syntax (https://lunrjs.com/guides/searching.html). hooks.py adds this
// file to the theme's search script. Punctuation has no meaning in a search, so `--listen` and a pasted error are found.

// Beyond Lunr's own stop words.
const QUESTION_WORDS = new Set('anyone best happen happens know need please possible someone use using want way'.split(' '));

// The manual's terms, and the words that readers use for them. Any form of a word matches.
const SYNONYMS = {
  record: 'message',
  job: 'task',
  retention: 'keep kept retain expire ttl',
  cron: 'night nightly daily hourly weekly monthly periodic periodically',
  recurring: 'every schedule repeat',
  delete: 'remove drop purge',
  authentication: 'login auth sasl',
  tls: 'ssl https encrypt',
  postgresql: 'postgres',
  kubernetes: 'k8s',
  docker: 'container',
  upgrade: 'update',
  monitor: 'observe grafana',
  pause: 'stop suspend',
  size: 'big large',
  failover: 'ha redundant',
  throughput: 'fast speed performance benchmark',
  later: 'delay defer',
};

function toLunrQuery(search) {
  const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();
  const termsFor = (word) =>
    Object.keys(SYNONYMS).filter((term) => SYNONYMS[term].split(' ').some((other) => stem(other) === stem(word)));
  const all = search
    .toLowerCase()
    .replace(/\b(can['’]t|won['’]t)\b|n['’]t\b|['’](s|m|re|ve|ll|d)\b/g, '')
    .replace(/\b(back|set|log|roll) (up|in|back)\b/g, '$& $1$2')
    .split(/[^\p{L}\p{N}_.]+/u)
    .map((word) => word.replace(/^\.+|\.+$/g, ''))
    .filter(Boolean);
  const words = all.filter((word) => lunr.stopWordFilter(word) && !QUESTION_WORDS.has(word));
  const clauses = words.flatMap((word) => [word, ...termsFor(word)].map((term, _, { length }) => `${term}^${length > 1 ? 14 : 20}`));
  // Only the last word may be unfinished. A prefix is not stemmed, and "a" would find "availability".
  if (/[\p{L}\p{N}_.]$/u.test(search)) clauses.push(`${all.at(-1) ?? ''}*`);
  return clauses.filter((clause) => clause !== '*').join(' ');
}
