import { constants, writeSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { callRoute } from '../../api/call.ts'
import { openFile } from '../../system/disposable.ts'
import { configPaths, systemPaths } from '../model/layout.ts'
import { missingPartitions } from '../install/mounted.ts'
import { version } from '../../version.ts'
import type { ConsoleView } from './console-view.ts'
import { consoleMarkers, consoleScreen } from './console-view.ts'
import { ErasePrompt } from './erase-prompt.ts'
import { confirmErasing, readInstallProgress } from './install-progress.ts'
import { readBoot, readFacts } from './machine.ts'
import { ownLink } from './observe-network.ts'
import { jsonAt, readIfThere } from './rooted-files.ts'
import { readReport } from './stage-report.ts'
import { wifiState } from './wifi.ts'

/** Where the console shows the machine. */
export interface ConsoleInit {
  readonly root: string
  readonly socketPath: string
  /** A terminal that is redrawn as a whole; undefined: none. */
  readonly tty: string | undefined
  /** A terminal for a log, with one line for each change; undefined: none. */
  readonly log: string | undefined
  readonly intervalMs: number
  /** The terminal is redrawn after this time even if nothing has changed: messages of the kernel push the text away. */
  readonly redrawMs: number
  /** The dashboard to show for this status, if any. */
  readonly siteFor?: ((agent: ConsoleView['agent']) => ConsoleView['site']) | undefined
}

/** The kernel's serial console. If there are several, the main one. Undefined if there is none. */
export function serialLine(root: string): string | undefined {
  const consoles = (readIfThere(root, '/sys/class/tty/console/active') ?? '').trim().split(' ')
  const line = consoles.findLast((name) => name !== '' && !/^tty\d+$/.test(name))
  return line && `/dev/${line}`
}

/** Longest time between two updates. A measured time may be too long, because the process was stopped meanwhile. */
const idleMsMax = 60_000

/** Shows the machine until the signal aborts. */
export async function runConsole(init: ConsoleInit, signal: AbortSignal): Promise<void> {
  let before: ConsoleView | undefined
  let drawn = ''
  let drawnAt = 0
  const draw = (view: ConsoleView): void => {
    const screen = consoleScreen(view, prompt.typed).join('\r\n')
    // The boot's last messages must not hide why the installer has stopped.
    const isDue = view.install?.error !== undefined || performance.now() - drawnAt >= init.redrawMs
    if (screen === drawn && !isDue) return
    // Overwrites the screen line by line and clears the rest: no flicker, and the kernel's messages disappear.
    writeTo(init.tty, `\u001B[H\u001B[?25l${screen.replaceAll('\r\n', '\u001B[K\r\n')}\u001B[K\u001B[J`)
    drawn = screen
    drawnAt = performance.now()
  }
  const prompt = new ErasePrompt({
    tty: init.tty,
    onTyped: () => before && draw(before),
    onConfirmed: ({ id }) => confirmErasing(init.root, id),
  })
  while (!signal.aborted) {
    const startedAt = performance.now()
    const view = await readView(init)
    for (const line of consoleMarkers(before, view)) writeTo(init.log, `${line}\r\n`)
    prompt.offer(view.install?.erasable ?? [])
    draw(view)
    before = view
    // On a slow machine, updates are less frequent, and take at most a tenth of the time.
    const idleMs = Math.max(init.intervalMs, Math.min(9 * (performance.now() - startedAt), idleMsMax))
    await sleep(idleMs, undefined, { signal }).catch(() => undefined)
  }
  prompt.offer([])
}

async function readView({ root, socketPath, siteFor }: ConsoleInit): Promise<ConsoleView> {
  const agent = await callRoute(socketPath, 'GET /v1/status', undefined, {
    timeoutMs: 5_000,
  }).catch(() => undefined)
  const site = siteFor?.(agent)
  const members =
    agent?.plan?.phase === 'active' && site === undefined
      ? await callRoute(socketPath, 'GET /v1/members', undefined, { timeoutMs: 5_000 }).catch(() => undefined)
      : undefined
  const receipt = jsonAt<{ fingerprint?: string }>(root, `${systemPaths.config}/${configPaths.receipt}`)
  const facts = readFacts(root)
  return {
    facts,
    version,
    partition: readBoot(root)?.partition ?? '',
    addresses: addressesOf(networkInterfaces()),
    wifi: wifiState(root),
    agent,
    members: members?.items,
    site,
    fingerprint: receipt?.fingerprint ?? '',
    install: readInstallProgress(root),
    missing: facts.mode === 'installed' ? await missingPartitions(root) : [],
    errors: readReport(root).stages.flatMap(({ problems }) =>
      problems
        .filter(({ severity }) => severity === 'error')
        .map(({ where, message }) => `${where}: ${message}`),
    ),
  }
}

/** Addresses of the machine's own links; link-local ones only where there is nothing better. */
export function addressesOf(links: ReturnType<typeof networkInterfaces>): readonly string[] {
  return Object.entries(links).flatMap(([link, addresses = []]) => {
    if (!ownLink.test(link)) return []
    const texts = addresses.filter(({ internal }) => !internal).map(({ address }) => address)
    const routed = texts.filter((address) => !/^(fe80:|169\.254\.)/i.test(address))
    return (routed.length > 0 ? routed : texts).map((address) => `${link} ${address}`)
  })
}

/**
 * Writes to a terminal. It is opened again for each text, because a login on the same line hangs up all who had it
 * open. A line without a reader may refuse, which is no reason to end.
 */
function writeTo(path: string | undefined, text: string): void {
  if (path === undefined) return
  try {
    // Without O_CREAT: a machine without a serial line would get a file instead. O_NONBLOCK: the line may be blocked.
    using handle = openFile(
      path,
      constants.O_WRONLY | constants.O_APPEND | constants.O_NOCTTY | constants.O_NONBLOCK,
    )
    writeSync(handle.fd, text)
  } catch {
    // Shown again with the next change.
  }
}
