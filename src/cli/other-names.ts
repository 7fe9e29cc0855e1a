const listsNodes = '`muster get nodes` lists the nodes'
const joins = '`muster agent` bootstraps or joins a cluster automatically'
const explains = '`muster plan explain NODE` explains why a node has its role'

/** Commands of similar tools, and what to use in muster instead. */
const otherNames: Readonly<Record<string, string>> = {
  addresses: '`muster get addresses` lists the addresses',
  bootstrap: joins,
  describe: explains,
  diagnose: '`muster why` explains what this node is waiting for',
  explain: explains,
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
  server: '`muster agent` runs on every machine, and muster chooses the servers',
  uninstall:
    '`muster node leave` removes this node from its cluster; docs/guides/operating.md explains how to uninstall muster',
  up: '`muster lab up` starts a cluster on this computer',
}

/** What to use instead of another tool's command, as the end of a sentence; empty if the word is unknown. */
export function insteadOf(word: string): string {
  return Object.hasOwn(otherNames, word) ? `: ${otherNames[word]}` : ''
}
