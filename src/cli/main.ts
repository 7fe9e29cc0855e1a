#!/usr/bin/env node
import process from 'node:process'

// `muster forwarder DIRECTORY` is started by the agent or systemd, and loads nothing of the command line.
const [command, directory] = process.argv.slice(2)
if (command === 'forwarder' && directory?.startsWith('/') === true)
  void import('../agent/forwarder.ts').then(({ runForwarder }) => runForwarder(directory))
// The agent starts this one while it uses its bucket.
else if (command === 'bucket-client' && process.connected)
  void import('../agent/bucket-client.ts').then(({ runBucketClient }) => runBucketClient())
else void import('./this-process.ts').then(({ runThisProcess }) => runThisProcess())
