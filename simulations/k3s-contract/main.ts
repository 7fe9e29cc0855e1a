import { readOptions } from './options.ts'
import { Fatal, kubernetes, log, runsPods, Shutdown } from './process.ts'
import { podsVersionText, versionText } from './version.ts'

async function main(argv: readonly string[]): Promise<number> {
  const [command, ...rest] = argv
  if (command === '--version' || command === '-v') {
    process.stdout.write(`${runsPods ? podsVersionText : versionText}\n`)
    return 0
  }
  if (runsPods && (command === 'kubectl' || command === 'ctr')) {
    const tool =
      command === 'ctr'
        ? (await import('./upstream/containerd.ts')).ctr(rest)
        : [`${kubernetes}/kubectl`, ...rest]
    process.execve?.('/usr/bin/env', ['env', ...tool], process.env)
  }
  if (['token rotate', 'certificate rotate-ca'].includes(argv.slice(0, 2).join(' '))) {
    await (await import('./rotate.ts')).rotate(argv)
    return 0
  }
  if (command !== 'server' && command !== 'agent') {
    process.stderr.write('usage: k3s-contract server|agent|--version [--flag value …]\n')
    return 2
  }
  const stop = new AbortController()
  for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(name, () => stop.abort())
  try {
    if (new Date().getUTCFullYear() < 1980)
      throw new Fatal(`server time isn't set properly: ${new Date().toISOString()}`)
    const options = readOptions(command, rest)
    // Loaded only now: every agent asks for the version at its start.
    const run =
      command === 'server' ? (await import('./server.ts')).runServer : (await import('./agent.ts')).runAgent
    const aborted = new Promise<void>((resolve) => {
      // The process ends at most 8 s after the signal, even if it is still waiting for something.
      stop.signal.addEventListener('abort', () => setTimeout(resolve, 8_000).unref(), { once: true })
    })
    await Promise.race([run(options, stop.signal), aborted])
    return 0
  } catch (error) {
    if (error instanceof Shutdown) {
      log('error', `Shutdown request received: ${JSON.stringify(error.message)}`)
      return 0
    }
    log('fatal', `Error: ${error instanceof Error ? error.message : String(error)}`)
    if (!(error instanceof Fatal)) process.stderr.write(`${error instanceof Error ? error.stack : ''}\n`)
    return 1
  }
}

process.exit(await main(process.argv.slice(2)))
