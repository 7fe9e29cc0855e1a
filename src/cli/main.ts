#!/usr/bin/env node
import process from 'node:process'

// `muster forwarder DIRECTORY` is started by the agent or systemd, and loads nothing of the command line.
const [command, directory] = process.argv.slice(2)
if (command === 'forwarder' && directory?.startsWith('/') === true) {
  const { runForwarder } = await import('../agent/forwarder.ts')
  await runForwarder(directory)
} else {
  const { runThisProcess } = await import('./this-process.ts')
  await runThisProcess()
}
