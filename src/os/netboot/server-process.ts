import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { NetbootMachine, NetbootTerms, NetbootWindow } from '../../api/netboot-resources.ts'
import { type ErrorCode, MusterError, usage } from '../../errors/index.ts'
import { thisProgram } from '../../system/this-program.ts'
import type { Validate } from '../install/require-media.ts'

// A node's boot server is a child of the agent, so that downloads do not delay the overlay. It ends with the agent.

export interface BootJob {
  readonly terms: NetbootTerms
  readonly interface: string
  readonly config: string
  readonly barred: readonly string[]
}

export interface BootProcess {
  readonly serving: Pick<NetbootWindow, 'interface' | 'address' | 'version' | 'architecture'>
  /** Resolves to the reason, when its ports are closed. */
  readonly ended: Promise<string>
  stop(reason: string): void
}

export type StartBootServer = (
  job: BootJob,
  onMachine: (machine: NetbootMachine) => void,
) => Promise<BootProcess>

type FromServer =
  | { readonly kind: 'listening'; readonly serving: BootProcess['serving'] }
  | { readonly kind: 'machine'; readonly machine: NetbootMachine }
  | { readonly kind: 'ended'; readonly reason: string }
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly details: MusterError['details'] }

/** Resolves when it listens. Rethrows the child's error. */
export function startBootProcess(
  root: string,
  job: BootJob,
  onMachine: (machine: NetbootMachine) => void,
): Promise<BootProcess> {
  const [program = '', ...words] = [
    ...thisProgram(),
    'machine',
    'serve-netboot',
    ...(root ? ['--root', root] : []),
  ]
  const child = spawn(program, words, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  let reason: string | undefined
  const reasonOf = (): string => reason ?? 'the boot server has crashed'
  const ended = once(child, 'close').then(reasonOf, reasonOf)
  const stop = (why: string): void => {
    reason ??= why
    child.kill('SIGKILL')
  }
  return new Promise((resolve, reject) => {
    child.on('message', (message: FromServer) => {
      if (message.kind === 'listening') resolve({ serving: message.serving, ended, stop })
      else if (message.kind === 'machine') onMachine(message.machine)
      else if (message.kind === 'ended') reason ??= message.reason
      else reject(new MusterError(message.code, message.details))
    })
    child.send(job, () => undefined)
    void ended.then((detail) =>
      reject(new MusterError('ERR_NETBOOT', { detail, remedy: 'Check `journalctl -u muster`.' })),
    )
  })
}

/** The child's part. */
export async function runBootProcess(root: string, signal: AbortSignal, validate: Validate): Promise<void> {
  if (process.send === undefined) throw usage('only the agent runs this: use `muster netboot open`')
  const send = (message: FromServer): Promise<unknown> =>
    new Promise((resolve) => void process.send?.(message, resolve))
  const orphaned = new AbortController()
  process.once('disconnect', () => orphaned.abort())
  const [job] = (await once(process, 'message')) as [BootJob]
  try {
    const { diagnostics } = validate([{ path: 'site.yaml', text: job.config }])
    const fault = diagnostics.find(({ severity }) => severity === 'error')
    if (fault !== undefined)
      throw new MusterError('ERR_NETBOOT', {
        detail: `the installer would refuse the site file: ${fault.path} ${fault.message}`,
        remedy: 'Correct it with `muster config apply`.',
      })
    const lan = (await import('./lan.ts')).openLan(job.interface)
    const image = await (await import('./running-image.ts')).runningImage(root)
    const { version, architecture } = image.manifest
    const serving = { interface: lan.name, address: lan.address, version, architecture }
    const reason = await (
      await import('./server.ts')
    ).serveBoot(
      {
        ...job,
        lan,
        image,
        onListening: () => void send({ kind: 'listening', serving }),
        onMachine: (machine) => void send({ kind: 'machine', machine }),
      },
      AbortSignal.any([signal, orphaned.signal]),
    )
    await send({ kind: 'ended', reason })
  } catch (error) {
    if (!(error instanceof MusterError)) throw error
    await send({ kind: 'failed', code: error.code, details: error.details })
  } finally {
    if (process.connected) process.disconnect?.()
  }
}
