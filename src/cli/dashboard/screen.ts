import type { Board } from '../../dashboard/board.ts'
import { showInTerminal } from '../../dashboard/terminal.ts'
import { plainLine, screenOf } from '../../site-view/screen.ts'
import type { Terminal } from '../command.ts'

export function hasScreen({ stdout, environment }: Terminal): boolean {
  return stdout.isTTY === true && environment['TERM'] !== 'dumb'
}

/** Shows a board until the operator quits. Without a screen, it prints the first page. */
export async function showBoard(board: Board, terminal: Terminal, signal: AbortSignal): Promise<void> {
  const { stdin, stdout, environment } = terminal
  if (!hasScreen(terminal)) return void stdout.write(plainScreen(board))
  await showInTerminal(board, { stdin, stdout, hasColour: !environment['NO_COLOR'] }, signal)
}

/** The first page, once, for a file or a pipe. */
function plainScreen({ sites }: Board): string {
  const rows = 30 + sites.length + (sites[0]?.view?.nodes.length ?? 0)
  const { lines } = screenOf(sites, { site: undefined, page: 'Overview', offset: 0 }, { columns: 120, rows })
  const texts = lines.slice(0, -2).map((line) => plainLine(line, Infinity))
  return `${texts.join('\n').trimEnd()}\n`
}
