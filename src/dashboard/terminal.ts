import { emitKeypressEvents, type Key } from 'node:readline'
import { type Line, pages, plainLine, type Position, screenOf, type Style } from '../site-view/screen.ts'
import { worstFirst } from '../site-view/view.ts'
import type { Screen } from '../terminal/redraw.ts'
import type { Board } from './board.ts'

export interface Console {
  readonly stdin: NodeJS.ReadableStream & { setRawMode?: (isRaw: boolean) => unknown }
  readonly stdout: Screen
  readonly hasColour: boolean
}

const csi = '\u001B['
/** Switches to the alternate screen, without a cursor and without wrapping, and back. */
const enter = `${csi}?1049h${csi}?25l${csi}?7l`
const leave = `${csi}0m${csi}?7h${csi}?25h${csi}?1049l`

const styleCodes: Readonly<Record<Style, string>> = {
  plain: '',
  strong: '1',
  faint: '2',
  good: '32',
  busy: '36',
  warn: '33',
  bad: '31',
  unknown: '2',
}

/** Shows a board on the whole screen until the operator quits or the signal aborts. It rewrites only lines that changed. */
export async function showInTerminal(
  board: Board,
  { stdin, stdout, hasColour }: Console,
  signal: AbortSignal,
): Promise<void> {
  const { promise: ended, resolve: end, reject: fail } = Promise.withResolvers<void>()
  let position: Position = { site: undefined, page: 'Overview', offset: 0 }
  let drawn: readonly string[] = []
  const size = (): { columns: number; rows: number } => ({
    columns: stdout.columns || 80,
    rows: stdout.rows || 24,
  })
  const draw = (): void => {
    try {
      const { lines, offsetMax } = screenOf(board.sites, position, size())
      position = { ...position, offset: Math.min(position.offset, offsetMax) }
      const texts = lines.map((line) => (hasColour ? coloured(line) : plainLine(line, Infinity)))
      const changes = texts
        .map((text, row) => (text === drawn[row] ? '' : `${csi}${row + 1};1H${text}${csi}K`))
        .join('')
      if (changes !== '') stdout.write(changes)
      drawn = texts
    } catch (error) {
      fail(error)
    }
  }
  const redraw = (): void => {
    drawn = []
    draw()
  }
  const onKey = (_: unknown, key: Key): void => {
    if (key.name === 'q' || (key.ctrl === true && (key.name === 'c' || key.name === 'd'))) return end()
    if (key.ctrl === true && key.name === 'l') return redraw()
    position = moved(position, key.name ?? '', board, size().rows - 5)
    draw()
  }
  const stop = (): void => end()
  // A fleet updates all of its sites at once.
  let pending: NodeJS.Immediate | undefined
  const unlisten = board.listen(() => {
    clearImmediate(pending)
    pending = setImmediate(draw)
  })
  emitKeypressEvents(stdin)
  stdin.setRawMode?.(true)
  stdin.on('keypress', onKey).on('error', stop).resume()
  stdout.on('resize', redraw).write(enter)
  signal.addEventListener('abort', stop)
  try {
    draw()
    if (!signal.aborted) await ended
  } finally {
    unlisten()
    clearImmediate(pending)
    signal.removeEventListener('abort', stop)
    stdout.off('resize', redraw).write(leave)
    stdin.off('keypress', onKey).pause()
    stdin.setRawMode?.(false)
  }
}

function moved(position: Position, key: string, { sites }: Board, pageRows: number): Position {
  const steps: Readonly<Record<string, number>> = {
    up: -1,
    k: -1,
    down: 1,
    j: 1,
    pageup: -pageRows,
    pagedown: pageRows,
    space: pageRows,
    home: -Infinity,
    end: Infinity,
  }
  const step = steps[key]
  if (step !== undefined) return { ...position, offset: Math.max(position.offset + step, 0) }
  if (sites.length > 1 && position.site === undefined)
    return key === 'return'
      ? { site: worstFirst(sites)[position.offset]?.name, page: 'Overview', offset: 0 }
      : position
  if (key === 'escape' || key === 'backspace') return { site: undefined, page: 'Overview', offset: 0 }
  const turn = key === 'left' ? -1 : Number(key === 'right' || key === 'tab')
  const page =
    turn === 0 ? pages[Number(key) - 1] : pages.at((pages.indexOf(position.page) + turn) % pages.length)
  return page === undefined ? position : { ...position, page, offset: 0 }
}

function coloured(line: Line): string {
  return line
    .map(([text, style]) => (style === 'plain' ? text : `${csi}${styleCodes[style]}m${text}${csi}0m`))
    .join('')
}
