import { messageOf, MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { JsonSocket } from './json-socket.ts'

export interface Answer {
  readonly return?: unknown
  readonly error?: { readonly desc: string }
}

/**
 * Sends commands to QEMU's machine monitor (QMP), one after another, and returns the results. The monitor serves one
 * client at a time; others wait. Throws ERR_VM_MONITOR.
 */
export async function monitor(
  path: string,
  orders: readonly { readonly execute: string; readonly arguments?: object }[],
  timeoutMs = 20_000,
): Promise<unknown[]> {
  try {
    await using socket = closing(await JsonSocket.connect(path, timeoutMs))
    await socket.next<{ QMP?: object }>((value) => value.QMP !== undefined, timeoutMs)
    const answers: unknown[] = []
    for (const order of [{ execute: 'qmp_capabilities' }, ...orders]) {
      socket.send(order)
      const answer = await socket.next<Answer>(
        (value) => value.return !== undefined || value.error !== undefined,
        timeoutMs,
      )
      if (answer.error !== undefined) throw new Error(`${order.execute}: ${answer.error.desc}`)
      answers.push(answer.return)
    }
    return answers.slice(1)
  } catch (error) {
    throw new MusterError('ERR_VM_MONITOR', { path, detail: messageOf(error) }, { cause: error })
  }
}

/** Whether a program in the machine has opened this port of QEMU's, for example the guest agent. */
export async function isPortOpen(path: string, label: string, timeoutMs = 3_000): Promise<boolean> {
  const [devices] = await monitor(path, [{ execute: 'query-chardev' }], timeoutMs)
  return (devices as { label: string; 'frontend-open': boolean }[]).some(
    (device) => device.label === label && device['frontend-open'],
  )
}
