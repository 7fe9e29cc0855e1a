// Proves on a model of a terminal that a text is redrawn in its place: only lines that changed are written, and what was
// there before stays.
import { Writable } from 'node:stream'
import { expect, it } from 'vitest'
import { Redraw } from '../../src/terminal/redraw.ts'

/** Knows what `Redraw` writes: line breaks, `up`, `erase the line`, `erase what is below`. */
class Terminal extends Writable {
  readonly isTTY = true
  columns = 20
  rows = 6
  /** All lines that were ever there: those above the last `rows` have scrolled away. */
  readonly lines: string[] = ['$ muster status -w']
  written = ''
  #at = 1
  #column = 0

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    // Escape characters are easier to read, and to search for, as this sign.
    const text = chunk.toString().replaceAll('\u001B', '␛')
    this.written += text
    for (const [part] of text.matchAll(/␛\[\d*[A-Z]|[\r\n]|[^␛\r\n]+/g)) this.#take(part)
    done()
  }

  #take(part: string): void {
    const up = /␛\[(\d+)A/.exec(part)?.[1]
    const top = Math.max(0, this.lines.length - this.rows)
    if (part === '\r' || part === '\n') this.#column = 0
    if (part === '\r') return
    if (up !== undefined) this.#at = Math.max(top, this.#at - Number(up))
    else if (part === '\n') this.#at += 1
    else if (part === '␛[2K') this.lines[this.#at] = ''
    else if (part === '␛[J') this.lines.length = this.#at
    else {
      this.lines[this.#at] = ' '.repeat(this.#column) + part
      this.#column += part.length
    }
    while (this.lines.length <= this.#at) this.lines.push('')
  }
}

it('writes only the lines that changed, and nothing where none did', () => {
  const terminal = new Terminal()
  const screen = new Redraw(terminal)
  screen.draw('Node: h1\nSince: 1s\nRole: worker\n')
  terminal.written = ''
  screen.draw('Node: h1\nSince: 2s\nRole: worker\n')
  expect(terminal.written).not.toMatch(/Node|Role|␛\[H/)
  expect(terminal.lines).toEqual(['$ muster status -w', 'Node: h1', 'Since: 2s', 'Role: worker', ''])
  terminal.written = ''
  screen.draw('Node: h1\nSince: 2s\nRole: worker\n')
  expect(terminal.written).toBe('')
  screen.draw('Node: h1\n')
  expect(terminal.lines).toEqual(['$ muster status -w', 'Node: h1', ''])
})

it('leaves alone what has scrolled away, however long and wide the text is', () => {
  const terminal = new Terminal()
  const screen = new Redraw(terminal)
  for (const round of [1, 2, 3])
    screen.draw(Array.from({ length: 9 }, (_, line) => `${line} ${String(round).repeat(30)}`).join('\n'))
  expect(terminal.lines).toHaveLength(7)
  expect(terminal.lines[0]).toBe('$ muster status -w')
  expect(terminal.lines.slice(1, 5).every((line) => /^\d 3{18}$/.test(line))).toBe(true)
  expect(terminal.lines[5]).toBe('…')
})

it('assumes 80 by 24 on a terminal that reports no size', () => {
  const terminal = Object.assign(new Terminal(), { columns: 0, rows: 0 })
  new Redraw(terminal).draw('one\ntwo\nthree')
  expect(terminal.lines.slice(1)).toEqual(['one', 'two', 'three', ''])
})

it('starts in the first column after the echo of ^C', () => {
  const terminal = new Terminal()
  const screen = new Redraw(terminal)
  screen.draw('one')
  terminal.write('^C')
  screen.draw('two')
  expect(terminal.lines[1]).toBe('two')
})

it('begins anew below what somebody else wrote, and in a window of another size', () => {
  const terminal = new Terminal()
  const screen = new Redraw(terminal)
  screen.draw('one')
  terminal.write('muster: the agent does not answer\n')
  screen.forget()
  screen.draw('two')
  terminal.columns = 30
  screen.draw('three')
  expect(terminal.lines.slice(1)).toEqual(['one', 'muster: the agent does not answer', 'two', 'three', ''])
})
