import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../src/lab/run.ts'
import { freePort } from '../../src/lab/vm/free-port.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { timeFactor } from './time-factor.ts'
import { provideNtfy } from './tools.ts'

interface Message {
  readonly title: string
  readonly message: string
  readonly priority: number
}

export interface AlertReceivers extends Disposable {
  readonly ntfy: string
  readonly alertmanager: string
  messages(topic: string): Promise<readonly Message[]>
  /** Whom Alertmanager has notified of what, such as `firing NodeUnreachable h2`. */
  notifications(): Promise<readonly string[]>
}

interface Place {
  readonly address: string
  readonly ports: readonly number[]
  /** The words that run a command there. */
  readonly enter: readonly string[]
}

/** A real ntfy, and a real Alertmanager that notifies one of its topics. */
export async function startAlertReceivers(place?: Place): Promise<AlertReceivers> {
  const { address = '127.0.0.1', ports = [await freePort(), await freePort()], enter = [] } = place ?? {}
  const [ntfy, alertmanager] = ports.map((port) => `${address}:${port}`) as [string, string]
  using running = new DisposableStack()
  const { path: cwd } = running.use(scratchDirectory(join(tmpdir(), 'muster-receivers-')))
  const start = (...words: readonly string[]): void => {
    const [program, ...rest] = [...enter, ...words]
    running.adopt(spawn(program!, rest, { cwd, stdio: 'ignore' }), (child) => child.kill('SIGKILL'))
  }
  const get = async (url: string): Promise<string> =>
    (await run([...enter, 'curl', '--silent', '--fail', '--noproxy', '*', url])).stdout
  const route = { receiver: 'log', group_by: ['...'], group_wait: '0s', group_interval: '1s' }
  const receivers = [{ name: 'log', webhook_configs: [{ url: `http://${ntfy}/notifications` }] }]
  writeFileSync(join(cwd, 'config.json'), JSON.stringify({ route, receivers }))
  start(await provideNtfy(), 'serve', '--listen-http', ntfy, '--visitor-request-limit-burst', '100000')
  start(
    'prometheus-alertmanager',
    ...['--config.file=config.json', '--storage.path=.', '--cluster.listen-address='],
    `--web.listen-address=${alertmanager}`,
  )
  const signal = AbortSignal.timeout(30_000 * timeFactor)
  for (const url of [`${ntfy}/v1/health`, `${alertmanager}/-/ready`])
    while ((await get(url)) === '') await sleep(200, undefined, { signal })
  const messages = async (topic: string): Promise<readonly Message[]> =>
    (await get(`${ntfy}/${topic}/json?poll=1`)).split('\n').flatMap((line) => (line ? JSON.parse(line) : []))
  const notifications = async (): Promise<readonly string[]> =>
    (await messages('notifications')).map(({ message }) => {
      const { status, commonLabels: labels } = JSON.parse(message)
      return `${status} ${labels.alertname} ${labels.node ?? labels.reason}`
    })
  const started = running.move()
  return {
    ntfy: `http://${ntfy}`,
    alertmanager: `http://${alertmanager}`,
    messages,
    notifications,
    [Symbol.dispose]: () => started.dispose(),
  }
}
