import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Enclosure } from '../namespaces.ts'
import { runInside } from '../namespaces.ts'
import { commandLineOf, descendantsOf } from '../processes.ts'
import type { LabHost } from '../state.ts'
import { labEnvironment } from '../tools.ts'

// A host that runs images behaves as a machine: the image is selected at each boot, a boot is judged by the health
// check of every muster machine, and a restart ends everything on the host.

/** After so long, the watchdog of the hardware restarts a machine on which nothing happens. */
const watchdogSeconds = 5

/** Writing a line to it reboots the host. */
const powerButton = '/run/power'

/** Exists while all that a start begins has begun. */
const upMark = '/run/up'

/** How long services get to end when a host restarts, in tenths of a second. */
const endTenths = 100

/**
 * Does what hardware, initrd and systemd do on a machine, until the power fails. `$1`: root of the host, `$2`: its log, `$3`:
 * how long a start may take to become healthy, in seconds, `$4`: path of k3s, or empty.
 */
const script = `
root=$1 log=$2 seconds=$3
export MUSTER_ROOT="$root" PATH="$root/usr/bin:$PATH"
isBusy() { set -- /proc/[0-9]*; [ $# -gt 3 ]; } # more than the first process, its child and this one
>"$root/boot_id"
mount --bind "$root/boot_id" /proc/sys/kernel/random/boot_id
while :; do
  k3s=$4
  rm -rf "$root/run" "$root/sys/class/net"
  mkdir -p "$root/run/muster" "$root/sys/class/net/eth0/device"
  mkfifo "$root${powerButton}"
  exec 3<>"$root${powerButton}" # a fifo that is open keeps what is written to it
  cat /proc/sys/kernel/random/uuid >"$root/boot_id"
  ip -o link | while IFS=': @' read -r _ link _; do
    case $link in lo|eth0) ;; *) ip link delete "$link" ;; esac
  done
  nft 'table inet no_driver; delete table inet no_driver'
  echo 0x1 >"$root/sys/class/net/eth0/flags"
  echo 1 >"$root/sys/class/net/eth0/carrier"
  case $(muster lab boot) in
    panic) sleep 1; continue ;;
    hang) sleep ${watchdogSeconds}; continue ;;
    no-network)
      rm -r "$root/sys/class/net/eth0"
      nft 'table inet no_driver {
        chain arriving { type filter hook input priority -300; iifname eth0 drop; }
        chain leaving { type filter hook output priority -300; oifname eth0 drop; }
      }' ;;
    no-k3s) k3s=$(command -v broken-k3s) ;;
  esac
  muster machine apply --early
  MALLOC_ARENA_MAX=1 setsid muster agent --root "$root" --services process \${k3s:+--k3s "$k3s"} &
  { muster health --wait --bless --timeout "$seconds"; [ $? != 1 ] || systemctl reboot; } &
  touch "$root${upMark}"
  read -r _ <&3
  echo 'the host restarts'
  rm "$root${upMark}"
  kill -TERM -1
  tenths=0
  while isBusy && [ $tenths -lt ${endTenths} ]; do sleep 0.1; tenths=$((tenths + 1)); done
  kill -KILL -1
done </dev/null >>"$log" 2>&1
`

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
  const machine = ['env', path, 'sh', '-c', script, 'sh', root, log, String(healthSeconds), k3s]
  // The shell exits immediately, so that the host's first process adopts the machine.
  await runInside(enclosure, ['sh', '-c', 'cd /; setsid "$@" </dev/null >/dev/null 2>&1 &', 'sh', ...machine])
}

/** Whether a host was started as a machine since its power came; `starting`: its agent does not run yet. */
export function machineState({ root, init }: Pick<LabHost, 'root' | 'init'>): 'off' | 'starting' | 'up' {
  const isOn = descendantsOf(init.pid).some((pid) => commandLineOf(pid)[2] === script)
  if (!isOn) return 'off'
  return existsSync(join(root, upMark)) ? 'up' : 'starting'
}

/** A `systemctl` that can restart its host, and nothing else. */
export function restartProgram(root: string): string {
  return `#!/bin/sh\ncase "$*" in *reboot*) echo restart >'${root}${powerButton}' ;; esac\n`
}

/** What an image has in place of this k3s if that is broken. */
export function brokenK3s(k3s: string): string {
  return `[ "$1" != --version ] || exec '${k3s}' --version\necho 'this k3s is broken' >&2\nexit 1`
}
