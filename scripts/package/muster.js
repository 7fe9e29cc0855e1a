#!/usr/bin/env node
// The command `muster` of the npm package. Any Node can read this file. One that cannot run the program leaves that to
// the script beside it, which looks for another.
const [, file, ...args] = process.argv

if (parseInt(process.versions.node, 10) >= 24) void import('./command.js')
else if (process.platform === 'linux')
  void Promise.all([import('child_process'), import('fs')]).then(delegate)
else {
  console.error(
    `muster: Node 24 or later is required (found: v${process.versions.node}). Install it from nodejs.org.`,
  )
  process.exitCode = 1
}

function delegate([{ spawn }, { existsSync, realpathSync }]) {
  // Arguments such as `--passphrase-file <(…)` name descriptors, which the child needs too.
  const named = (args.join(' ').match(/\/(dev|proc\/self)\/fd\/\d+/g) || []).filter((path) =>
    existsSync(path),
  )
  const script = realpathSync(file).replace(/\.js$/, '')
  // systemd accepts the agent's notifications only from the process that it started.
  if (process.execve && named.length === 0) process.execve(script, [script, ...args], process.env)
  const kept = [0, 1, 2, ...named.map((path) => Number(path.split('/').pop()))]
  const stdio = Array.from({ length: Math.max(...kept) + 1 }, (_, fd) => (kept.includes(fd) ? fd : 'ignore'))
  const child = spawn(script, args, { stdio })
  // The terminal sends these signals to the child too.
  for (const name of ['SIGINT', 'SIGHUP']) process.on(name, () => undefined)
  process.on('SIGTERM', () => child.kill('SIGTERM'))
  child.on('exit', (code, signal) => {
    if (signal !== null) process.removeAllListeners(signal).kill(process.pid, signal)
    else process.exitCode = code
  })
}
