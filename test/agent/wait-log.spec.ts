// Proves that the log says what the node waits for: once for each wait, however its times and numbers advance.
import { expect, it } from 'vitest'
import { WaitLog } from '../../src/agent/features/status/wait-log.ts'
import { waitFor } from '../../src/core/status/condition-log.ts'

it('logs each wait once, and that nothing is awaited any more', () => {
  const lines: string[] = []
  const log = new WaitLog({
    info: (fields, message) => void lines.push(`${JSON.stringify(fields)} ${message}`),
  })
  const wait = (what: string, message: string, missing: readonly string[] = []): void =>
    log.observe({ waiting: [{ ...waitFor(what, message, { missing }), since: 0 }], ready: false })
  wait('machines', 'Two of three machines are here.', ['h3'])
  wait('machines', 'Two of three machines are here, next try in 3 s.', ['h3'])
  wait('k3s', 'Waiting for k3s.')
  log.observe({ waiting: [], ready: false })
  log.observe({ waiting: [], ready: true })
  log.observe({ waiting: [], ready: true })
  expect(lines).toEqual([
    '{"reason":"Waiting"} Two of three machines are here.',
    '{"reason":"Waiting"} Waiting for k3s.',
    '{"reason":"Ready"} this node is ready',
  ])
})
