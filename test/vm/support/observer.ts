import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { mustExec } from './machines.ts'

/**
 * Longest silence of etcd, in seconds: an election, whose time-out is 20 s on emulated machines, and once more if the vote
 * is split.
 */
export const electionSecondsMax = 60

/** Where each machine notes the seconds since 1970 at which its etcd answered. */
const notes = '/persist/answered'

/**
 * Asks etcd every second for a value that a majority must confirm, as the API does for every request. It starts no
 * program, which would cost an emulated machine half of its time.
 */
const script = `exec 9<> <(:)
while :; do
  if exec 3<>/dev/tcp/127.0.0.1/2381; then
    printf 'GET /health HTTP/1.0\\r\\n\\r\\n' >&3
    while IFS= read -r -t 10 -u 3 line || [ -n "$line" ]; do
      [[ $line == *'"health":"true"'* ]] && printf '%(%s)T\\n' -1 >>${notes} && break
    done
    exec 3>&-
  fi 2>/dev/null
  read -r -t 1 -u 9
done
`

/** Cloud-config that starts the script on each machine at each boot. */
export const observers = `write_files:
  - path: /etc/observe
    content: |
${script.replaceAll(/^(?=.)/gm, '      ')}  - path: /etc/systemd/system/observer.service
    content: |
      [Service]
      ExecStart=/bin/bash /etc/observe
runcmd:
  - systemctl start --no-block observer
`

/** The longest time without an answer of any machine, between two moments (seconds since 1970). */
export async function longestSilence(lab: VmLab, from: number, until: number): Promise<number> {
  const texts = await Promise.all(lab.machines.map(({ name }) => mustExec(lab, name, ['cat', notes])))
  const heard = texts
    .flatMap((text) => text.trim().split('\n').map(Number))
    .filter((second) => second > from && second < until)
  const seconds = [from, ...heard.toSorted((a, b) => a - b), until]
  return Math.max(...seconds.slice(1).map((second, index) => second - seconds[index]!))
}
