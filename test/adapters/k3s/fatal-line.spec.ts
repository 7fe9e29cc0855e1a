// Proves which line of k3s' log tells why it ended, with logs as k3s v1.36 writes them.
import { expect, it } from 'vitest'
import { complaintIn, fatalLineIn } from '../../../src/adapters/k3s/fatal-line.ts'

const at = 'time="2026-08-03T10:00:00Z"'
const noise = [
  `${at} level=info msg="Starting k3s v1.36.3+k3s1 (0123abcd)"`,
  `${at} level=error msg="Failed to record snapshots for cluster: not ready"`,
  'W0803 10:00:01.000000    4711 feature_gate.go:352] Setting GA feature gate A=true.',
  '{"level":"info","ts":"2026-08-03T10:00:01.0Z","msg":"published local member","error":""}',
]
const after = [
  `${at} level=fatal msg="server stopped: http: Server closed"`,
  "k3s.service: Failed with result 'exit-code'.",
  'k3s.service: Scheduled restart job, restart counter is at 26.',
]

it.each<readonly [string, readonly string[], string]>([
  [
    'the part that failed, not what followed from it',
    [
      String.raw`E0803 10:00:02.000000    4711 run.go:72] "command failed" err="failed to run Kubelet: running with swap on is not supported"`,
      String.raw`${at} level=error msg="Shutdown request received: \"kubelet exited: failed to run Kubelet: cannot use \\\"cgroupv1\\\"\""`,
      ...after,
    ],
    'kubelet exited: failed to run Kubelet: cannot use "cgroupv1"',
  ],
  [
    'a flag',
    [
      'Incorrect Usage: flag provided but not defined: -cluster-init',
      `${at} level=fatal msg="Error: flag provided but not defined: -cluster-init"`,
    ],
    'flag provided but not defined: -cluster-init',
  ],
  [
    'a terminal',
    ['FATA[0005] starting kubernetes: token CA hash does not match'],
    'starting kubernetes: token CA hash does not match',
  ],
  [
    'a panic',
    ['panic: runtime error: index out of range [3] with length 3', '', 'goroutine 1 [running]:'],
    'panic: runtime error: index out of range [3] with length 3',
  ],
  [
    'a component alone',
    [String.raw`E0803 10:00:02.000000 4711 run.go:72] "command failed" err="bad flag syntax: --=true"`],
    'bad flag syntax: --=true',
  ],
  ['another program', ['Error: unknown command'], 'unknown command'],
  ['a lack of memory', ["k3s.service: Failed with result 'oom-kill'."], 'oom-kill'],
  ['an orderly end', [`${at} level=info msg="Shutdown request received"`, ...after.slice(2)], ''],
])('finds %s', (_, lines, words) => {
  expect(fatalLineIn([...noise, ...lines].join('\n'))).toBe(words)
})

it('finds what an agent waits for last', () => {
  const wait = (reason: string): string =>
    `${at} level=info msg="Waiting to retrieve agent configuration; server is not ready: ${reason}"`
  const run = [wait('connection refused'), wait('Node password rejected, duplicate hostname'), ...noise].join(
    '\n',
  )
  expect(complaintIn(run)).toBe('Node password rejected, duplicate hostname')
  expect(complaintIn(noise.join('\n'))).toBe('')
})

it('keeps to one line of a sensible length', () => {
  const words = fatalLineIn(`${at} level=fatal msg="${'x\\n'.repeat(500)}"`)
  expect(words).toMatch(/^(x ?)+…$/)
  expect(words.length).toBeLessThan(500)
})
