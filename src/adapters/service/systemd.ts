import { existsSync } from 'node:fs'
import { chmod, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { podsOrder } from '../../core/k3s/shutdown.ts'
import type { RunProgram, ServiceManager, ServiceState, ServiceUnit } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { statFields } from '../../system/processes.ts'
import { lastRuns } from './runs.ts'

/**
 * Where the units are written. They are lost at a reboot on purpose: nothing may start before the agent has read its
 * plan and the overlay is up. This also works with a read-only /etc.
 */
const runtimeDirectory = '/run/systemd/system'

/** A unit here takes precedence over one in `runtimeDirectory`. */
const preferredDirectory = '/etc/systemd/system'

/** Services as units of systemd. Only `stop` waits until it is done. Throws ERR_SERVICE and ERR_SERVICE_HIDDEN. */
export function systemdServices(
  components: { readonly exec: RunProgram },
  init: {
    readonly directory?: string
    readonly preferred?: string
    readonly searched?: readonly string[]
  } = {},
): ServiceManager {
  const directory = init.directory ?? runtimeDirectory
  const preferred = init.preferred ?? preferredDirectory
  const searched = [directory, ...(init.searched ?? unitDirectories)]
  const systemctl = async (name: string, ...args: readonly string[]): Promise<string> => {
    const result = await components.exec(['systemctl', ...args], { timeoutMs: 20_000 })
    if (result.exitCode === 0) return result.stdout
    throw new MusterError('ERR_SERVICE', { name, action: args[0] ?? '', detail: result.stderr.trim() })
  }
  const show = (name: string): Promise<string> =>
    systemctl(name, 'show', `${name}.service`, `--property=${properties.join(',')}`)
  /** A unit runs as long as its main process does, and that is much cheaper to ask. */
  const running = new Map<string, { state: ServiceState; start: string; untilMs: number }>()
  const state = async (name: string): Promise<ServiceState> => {
    // This is asked often, so no program is started if there is no unit of that name.
    if (!searched.some((each) => existsSync(join(each, `${name}.service`)))) return readState(name, absent)
    const known = running.get(name)
    if (known !== undefined && performance.now() < known.untilMs && startOf(known.state) === known.start)
      return known.state
    const shown = readState(name, await show(name))
    const start = startOf(shown)
    if (start === undefined) running.delete(name)
    else running.set(name, { state: shown, start, untilMs: performance.now() + runningLastsMs })
    return shown
  }
  /** Writes a file if its text differs. Returns whether it did. */
  const renew = async (path: string, text: string, mode: number): Promise<boolean> => {
    if ((await readFile(path, 'utf8').catch(() => undefined)) === text) return false
    const made = await mkdir(dirname(path), { recursive: true })
    await writeFile(path, text, { mode })
    // The agent's umask removes the read permission for others.
    await chmod(path, mode)
    if (made !== undefined) await chmod(dirname(path), 0o755)
    return true
  }
  /** An image of muster has this file. Returns whether it was missing. */
  const orderPods = async (): Promise<boolean> => {
    if (searched.some((each) => existsSync(join(each, podsOrder.path)))) return false
    return renew(join(directory, podsOrder.path), podsOrder.text, 0o644)
  }
  return {
    state,
    async start(unit: ServiceUnit): Promise<void> {
      const path = join(directory, `${unit.name}.service`)
      const hiding = join(preferred, `${unit.name}.service`)
      if (existsSync(hiding)) {
        // So that the next start, after that file is removed, writes a new unit and has systemd read it.
        await rm(path, { force: true })
        throw new MusterError('ERR_SERVICE_HIDDEN', { name: unit.name, path: hiding })
      }
      const hasNewEnvironment = await renew(`${path}.env`, environmentText(unit), 0o600)
      const hasNewText = await renew(path, unitText(unit, `${path}.env`), 0o644)
      const changed = hasNewEnvironment || hasNewText
      const hasNewOrder = await orderPods()
      const seen = await show(unit.name)
      if (hasNewOrder || (changed && isOutdated(seen))) await systemctl(unit.name, 'daemon-reload')
      // systemd refuses to start a unit that failed too often, until it is reset.
      if (readState(unit.name, seen).state === 'failed') {
        await systemctl(unit.name, 'reset-failed', `${unit.name}.service`)
      }
      await systemctl(unit.name, changed ? 'restart' : 'start', '--no-block', `${unit.name}.service`)
    },
    async stop(name: string): Promise<void> {
      if ((await state(name)).state === 'absent') return
      // Waits for the end: the next step renames the data, and no process may still write there.
      const result = await components.exec(['systemctl', 'stop', `${name}.service`], { timeoutMs: 120_000 })
      if (result.exitCode !== 0) {
        throw new MusterError('ERR_SERVICE', { name, action: 'stopped', detail: result.stderr.trim() })
      }
      for (const end of ['', '.env']) await rm(join(directory, `${name}.service${end}`), { force: true })
      await systemctl(name, 'daemon-reload')
    },
    async runs(name: string): Promise<readonly string[]> {
      const command = [
        'journalctl',
        `--unit=${name}.service`,
        `--lines=${linesMax}`,
        '--output=cat',
        '--quiet',
      ]
      const options = { timeoutMs: 10_000, outputBytesMax: logBytesMax }
      // Without a journal, or while it is busy, k3s runs all the same.
      const log = await components.exec([...command, '--no-pager'], options).catch(() => undefined)
      return lastRuns(log?.stdout ?? '')
    },
  }
}

const runningLastsMs = 60_000

/** When the main process of a running unit started; undefined if it has ended. */
function startOf({ state, pid }: ServiceState): string | undefined {
  const fields = state === 'running' && pid !== undefined ? statFields(pid) : undefined
  return fields?.[0] === 'Z' ? undefined : fields?.[19]
}

/** Enough for two starts of a k3s server. */
const linesMax = 3_000
const logBytesMax = 8 * 1_024 * 1_024

/** Other places where systemd finds units: k3s may have been installed by hand. */
const unitDirectories = [
  preferredDirectory,
  '/run/systemd/generator',
  '/usr/local/lib/systemd/system',
  '/usr/lib/systemd/system',
  '/lib/systemd/system',
]

/** What `systemctl show` says of a unit that is not there. */
const absent = 'LoadState=not-found\n'

const properties = [
  'LoadState',
  'NeedDaemonReload',
  'ActiveState',
  'Job',
  'MainPID',
  'NRestarts',
  'Result',
  'StatusText',
] as const

/** Whether systemd holds an older text of the unit. It reads new files by itself; a reload reads all units again. */
function isOutdated(output: string): boolean {
  return /^(?:LoadState=not-found|NeedDaemonReload=yes)$/m.test(output)
}

/** The environment of a service. It has its own file because units are world-readable and it may contain passwords. */
export function environmentText(unit: ServiceUnit): string {
  return Object.entries(unit.environment)
    .map(([name, value]) => `${name}="${escaped(value)}"\n`)
    .join('')
}

/** The unit of a service, after k3s' own install.sh: pods outlive a restart (`KillMode=process`). */
export function unitText(unit: ServiceUnit, environmentPath: string): string {
  return [
    '# Written by muster at each start of the unit.',
    '[Unit]',
    `Description=${unit.description}`,
    'After=network.target muster.service time-sync.target',
    ...(unit.waitsForNetwork === true ? ['Wants=network-online.target', 'After=network-online.target'] : []),
    ...(unit.unlessExists === undefined ? [] : [`ConditionPathExists=!${unit.unlessExists}`]),
    '',
    '[Service]',
    `Type=${unit.isPlain === true ? 'exec' : 'notify'}`,
    'KillMode=process',
    'Delegate=yes',
    'LimitNOFILE=1048576',
    'LimitNPROC=infinity',
    'LimitCORE=infinity',
    'TasksMax=infinity',
    'TimeoutStartSec=0',
    'Restart=always',
    'RestartSec=5s',
    `EnvironmentFile=${environmentPath}`,
    'ExecStartPre=-/sbin/modprobe br_netfilter',
    'ExecStartPre=-/sbin/modprobe overlay',
    `ExecStart=${unit.command.map(quote).join(' ')}`,
    '',
  ].join('\n')
}

/** Quotes one word of a command: spaces, line breaks, `%` and `$` have a meaning for systemd. */
function quote(word: string): string {
  return `"${escaped(word).replaceAll('\n', '\\n').replaceAll('%', '%%').replaceAll('$', '$$$$')}"`
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('"', '\\"')
}

/** Reads the output of `systemctl show`. */
export function readState(name: string, output: string): ServiceState {
  const values = new Map(
    output.split('\n').map((line): [string, string] => {
      const at = line.indexOf('=')
      return [line.slice(0, at), line.slice(at + 1)]
    }),
  )
  const active = values.get('ActiveState') ?? ''
  const result = values.get('Result') ?? ''
  const pid = Number(values.get('MainPID') ?? '0')
  // A unit that waits for the network is inactive but has a job, and starts by itself.
  const isQueued = active === 'inactive' && Number(values.get('Job') ?? '0') > 0
  const state = isQueued ? 'starting' : (stateNames[active] ?? 'stopped')
  return {
    name,
    state: values.get('LoadState') === 'not-found' ? 'absent' : state,
    pid: pid > 0 ? pid : undefined,
    restarts: Number(values.get('NRestarts') ?? '0'),
    detail: values.get('StatusText') || (result === 'success' ? '' : result),
  }
}

const stateNames: Readonly<Record<string, ServiceState['state']>> = {
  active: 'running',
  activating: 'starting',
  reloading: 'running',
  deactivating: 'running',
  failed: 'failed',
  inactive: 'stopped',
}
