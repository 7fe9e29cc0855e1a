import { OperationBoard } from '../../src/agent/operations/board.ts'
import type { OperationItem } from '../../src/api/site-resources.ts'

export const underWay = {
  app: {
    kind: 'app',
    title: 'the change of the application shop',
    phase: 'upgrading',
    nodes: [],
    namespaces: ['shop'],
  },
  volume: {
    kind: 'volume',
    title: 'the move of shop/db to b',
    phase: 'stop',
    nodes: ['a', 'b'],
    namespaces: ['shop'],
  },
  reboot: { kind: 'reboot', title: 'the reboot of b', phase: 'granted', nodes: ['b'], namespaces: [] },
} as const

export function boardOf(running: () => OperationItem | undefined): OperationBoard {
  const board = new OperationBoard()
  for (const { kind } of Object.values(underWay))
    board.report(kind, () => (running()?.kind === kind ? [running()!] : []))
  return board
}
