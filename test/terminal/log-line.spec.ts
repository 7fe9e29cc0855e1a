// Proves that people see the agent's log as text, and that nothing else is changed or lost.
import { expect, it } from 'vitest'
import { plainText } from '../../src/terminal/log-line.ts'

it('shows entries as text, and leaves alone what is none', () => {
  const entry = {
    level: 30,
    time: '2026-01-02T03:04:05.678Z',
    reason: 'Waiting',
    peer: 'h2',
    message: 'Waiting for h2.',
  }
  const others = ['', 'Error: no such file', '{"some": "json"}', '{"level":30,"mess']
  expect(plainText([JSON.stringify(entry), ...others].join('\n')).split('\n')).toEqual([
    '2026-01-02T03:04:05.678Z INFO  Waiting: Waiting for h2. peer=h2',
    ...others,
  ])
})
