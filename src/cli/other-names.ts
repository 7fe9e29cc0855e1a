const listsNodes = '`muster get nodes` lists the nodes'
const joins = '`muster agent` bootstraps or joins a cluster automatically'
const explains = '`muster plan explain NODE` explains why a node has its role'
const upgradesSite = '`muster rollout start --image SOURCE` upgrades a whole site'
const rolloutFlags =
  'image site window dry-run max-unavailable check without include follow poll-interval no-wait timeout operator-key passphrase-file'

/** What people type who know a similar tool or follow an old hint, and what to use instead. No spelling is close to these. */
const otherNames: Readonly<Record<string, string>> = {
  addresses: '`muster get addresses` lists the addresses',
  bootstrap: joins,
  'config apply --site': '`--file` names the configuration',
  describe: explains,
  diagnose: '`muster why` explains what this node is waiting for',
  explain: explains,
  'get members': listsNodes,
  join: joins,
  kubectl: '`muster kubeconfig` prints what kubectl needs',
  list: listsNodes,
  log: '`journalctl -u muster` shows the log',
  logs: '`journalctl -u muster` shows the log, and `muster lab logs` the logs of a lab',
  ls: listsNodes,
  members: listsNodes,
  nodes: listsNodes,
  peers: '`muster get peers` lists the connections',
  ps: listsNodes,
  restart: '`systemctl restart muster` restarts the agent; k3s keeps running',
  'rollout start --site': '`--image` names the image',
  server: '`muster agent` runs on every machine, and muster chooses the servers',
  'status --site': '`--all` shows every node',
  uninstall:
    '`muster node leave` removes this node from its cluster; docs/guides/operating.md explains how to uninstall muster',
  up: '`muster lab up` starts a cluster on this computer',
  ...Object.fromEntries(rolloutFlags.split(' ').map((flag) => [`upgrade --${flag}`, upgradesSite])),
  'upgrade abort': '`muster rollout abort` ends a rollout',
  'upgrade pause': '`muster rollout pause` pauses a rollout',
  'upgrade resume': '`muster rollout resume` resumes a rollout',
  'upgrade status': '`muster rollout status` shows a rollout',
}

/** What to use instead of these words, as the end of a sentence; empty if they are unknown. */
export function insteadOf(typed: string): string {
  return Object.hasOwn(otherNames, typed) ? `: ${otherNames[typed]}` : ''
}
