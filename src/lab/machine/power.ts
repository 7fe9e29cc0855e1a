import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { embeddedText } from '../../system/embedded-text.ts'
import type { Enclosure } from '../namespaces.ts'
import { runInside } from '../namespaces.ts'
import { commandLineOf, descendantsOf } from '../processes.ts'
import type { LabHost } from '../state.ts'
import { labEnvironment } from '../tools.ts'

// A host that runs images behaves as a machine: the image is selected at each boot, a boot is judged by the health
// check of every muster machine, and a restart ends everything on the host.

/** Takes the requests of `systemctl`, one in a line. */
const powerButton = '/run/power'

/** Exists while all that a start begins has begun. */
const upMark = '/run/up'

const script = embeddedText(new URL('machine.sh', import.meta.url))

/** What a host is switched on with. */
export interface PowerOn {
  readonly root: string
  readonly log: string
  /** Directory of the lab's own programs. */
  readonly programs: string
  readonly k3s: string
  readonly healthSeconds: number
}

/** Starts a host as a machine. Returns immediately. */
export async function startMachine(enclosure: Enclosure, host: PowerOn): Promise<void> {
  const { root, log, programs, k3s, healthSeconds } = host
  const path = `PATH=${programs}:${labEnvironment(enclosure.toolRoot)['PATH'] ?? ''}`
  const pods = enclosure.groups.length > 0 ? 'pods' : ''
  const machine = ['env', path, 'sh', '-c', script, 'sh', root, log, String(healthSeconds), k3s, pods]
  // The shell exits immediately, so that the host's first process adopts the machine.
  await runInside(enclosure, ['sh', '-c', 'cd /; setsid "$@" </dev/null >/dev/null 2>&1 &', 'sh', ...machine])
}

/** Whether a host was started as a machine since its power came; `starting`: its agent does not run yet. */
export function machineState({ root, init }: Pick<LabHost, 'root' | 'init'>): 'off' | 'starting' | 'up' {
  const isOn = descendantsOf(init.pid).some((pid) => commandLineOf(pid)[2] === script)
  if (!isOn) return 'off'
  return existsSync(join(root, upMark)) ? 'up' : 'starting'
}

/** A `systemctl` that can reboot its host, try a configuration, and restart the agent and k3s. */
export function systemctlProgram(root: string): string {
  return `#!/bin/sh
case "$*" in
  *reboot*) echo restart ;;
  *muster-reload*) echo reload ;;
  'restart muster.service') pkill -f -- '^[^#]* agent --root ' && pidwait -f -- '^[^#]* agent --root '; echo agent ;;
  try-restart*' k3s.service') pkill -o -f -- '^[^#]* (server|agent) --data-dir ' ;;
esac >'${root}${powerButton}'
`
}

/** A `networkctl` that does what networkd would with the address of `muster.lan`, which it marks by a metric. */
export function networkctlProgram(root: string): string {
  return `#!/bin/sh
wanted=$(sed -n 's/^Address=//p' '${root}'/run/systemd/network/*.network 2>/dev/null)
for held in $(ip -o -4 address show dev eth0 | awk '/metric 7/ { print $4 }'); do
  [ "$held" = "$wanted" ] || ip address delete "$held" dev eth0
done
[ -z "$wanted" ] || ip address replace "$wanted" dev eth0 metric 7
`
}

/** What an image has in place of this k3s if that is broken. */
export function brokenK3s(k3s: string): string {
  return `[ "$1" != --version ] || exec '${k3s}' --version\necho 'this k3s is broken' >&2\nexit 1`
}
