/** A terminal, or a test's stand-in for one. */
export type Screen = NodeJS.WritableStream & {
  readonly isTTY?: boolean
  readonly columns?: number
  readonly rows?: number
}

/**
 * Redraws a text in place on a terminal. It writes only the lines that changed, and touches nothing
 * above them: what was on the screen before stays, and can be scrolled back to.
 */
export class Redraw {
  readonly #out: Screen
  #drawn: readonly string[] = []
  #size = ''

  constructor(out: Screen) {
    this.#out = out
  }

  /** Width of the terminal. A serial console or a container's terminal may report 0. */
  get columns(): number {
    return this.#out.columns || 80
  }

  draw(text: string): void {
    const { columns } = this
    const rows = this.#out.rows || 24
    // Resizing the window moves the lines.
    if (this.#size !== `${columns}x${rows}`) this.forget()
    this.#size = `${columns}x${rows}`
    // A line that wraps or scrolls away could not be reached again.
    const lines = cut(text.trimEnd().split('\n'), Math.max(rows - 1, 2)).map((line) => line.slice(0, columns))
    const drawn = this.#drawn
    const isSame = lines.length === drawn.length && lines.every((line, index) => line === drawn[index])
    if (isSame) return
    // The echo of ^C leaves the cursor in the middle of a line.
    const up = drawn.length === 0 ? '' : `\r\u001B[${drawn.length}A`
    const body = lines.map((line, index) => (line === drawn[index] ? '\n' : `\u001B[2K${line}\n`)).join('')
    this.#out.write(`${up}${body}${lines.length < drawn.length ? '\u001B[J' : ''}`)
    this.#drawn = lines
  }

  /** Something else was written: the next text begins below it. */
  forget(): void {
    this.#drawn = []
  }
}

function cut(lines: readonly string[], most: number): readonly string[] {
  return lines.length <= most ? lines : [...lines.slice(0, most - 1), '…']
}
