/** One column of a table: its title, and its text for an item. */
export interface Column<Item> {
  readonly title: string
  readonly of: (item: Item) => string
  /** Shown with `-o wide` only. */
  readonly wide?: boolean
  /** The rows are in the order of this column: `h2` before `h10`. */
  readonly sorts?: boolean
}

/** How a table is shown. */
export interface TableView {
  /** With all columns (`-o wide`), however long the lines become. */
  readonly wide?: boolean
  /** Columns of the terminal that the lines must fit. Undefined: a file or a program gets them whole. */
  readonly width?: number | undefined
}

/** Blanks between two columns, and on a terminal without room for them. */
const gap = 3
const narrowGap = 2

/** On a terminal with less room, the text of the last column stands below its row. */
const textColumnsMin = 36

/** Indentation of a text that stands below its row. */
const belowColumns = 4

/** No terminal is narrower, and no other column is folded to less. */
const terminalColumnsMin = 40
const columnsMin = 8

/**
 * Formats a table like kubectl: padded columns, no borders, no trailing blanks. On a terminal, long texts are folded, so
 * that each line fits.
 */
export function formatTable<Item>(
  allColumns: readonly Column<Item>[],
  items: readonly Item[],
  { wide = false, width }: TableView = {},
): string {
  const columns = allColumns.filter((column) => wide || column.wide !== true)
  const rows = [
    columns.map((column) => column.title),
    // A line break would make one item look like several.
    ...inOrder(columns, items).map((item) =>
      columns.map((column) => column.of(item).replaceAll('\n', ' ') || '-'),
    ),
  ]
  const widths = columns.map((_, index) => Math.max(...rows.map((row) => row[index]?.length ?? 0)))
  const lines =
    wide || width === undefined || lineWidth(widths, gap) <= width
      ? rows.map((row) => aligned(row, widths, gap))
      : fitted(rows, widths, Math.max(width, terminalColumnsMin))
  return `${lines.join('\n')}\n`
}

const order = new Intl.Collator('en', { numeric: true })

function inOrder<Item>(columns: readonly Column<Item>[], items: readonly Item[]): readonly Item[] {
  const column = columns.find(({ sorts }) => sorts === true)
  return column === undefined ? items : items.toSorted((a, b) => order.compare(column.of(a), column.of(b)))
}

function lineWidth(widths: readonly number[], between: number): number {
  return widths.reduce((sum, each) => sum + each + between, -between)
}

function aligned(cells: readonly string[], widths: readonly number[], between: number): string {
  return cells
    .map((cell, index) => cell.padEnd(widths[index] ?? 0))
    .join(' '.repeat(between))
    .trimEnd()
}

/** The lines of a table that is too wide: the text at the end of a row is folded beside it or, without room, below it. */
function fitted(
  rows: readonly (readonly string[])[],
  widths: readonly number[],
  width: number,
): readonly string[] {
  const others = widths.slice(0, -1)
  const room = width - lineWidth(others, narrowGap) - narrowGap
  const last = widths.at(-1) ?? 0
  if (room >= Math.min(last, textColumnsMin)) {
    const narrowed = [...others, Math.min(last, room)]
    return rows.flatMap((row) => block(row, narrowed))
  }
  const narrowed = narrowedTo(others, width)
  return rows.flatMap((row, index) => {
    const text = row.at(-1) ?? '-'
    // The text needs no title.
    const below = index === 0 || text === '-' ? [] : wrapped(text, width - belowColumns)
    return [...block(row.slice(0, -1), narrowed), ...below.map((line) => ' '.repeat(belowColumns) + line)]
  })
}

/** Shrinks the widest columns until the line fits. */
function narrowedTo(widths: readonly number[], width: number): readonly number[] {
  const narrowed = [...widths]
  for (let excess = lineWidth(widths, narrowGap) - width; excess > 0; excess--) {
    const widest = Math.max(...narrowed)
    if (widest <= columnsMin) break
    narrowed[narrowed.indexOf(widest)] = widest - 1
  }
  return narrowed
}

/** The lines of one row: as many as its highest cell has. */
function block(cells: readonly string[], widths: readonly number[]): readonly string[] {
  const folds = cells.map((cell, index) => wrapped(cell, widths[index] ?? 0))
  const height = Math.max(...folds.map((lines) => lines.length))
  return Array.from({ length: height }, (_, line) =>
    aligned(
      folds.map((lines) => lines[line] ?? ''),
      widths,
      narrowGap,
    ),
  )
}

/** A text in lines of at most so many columns, broken at spaces and, if a word is longer, within it. */
function wrapped(text: string, columns: number): readonly string[] {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > columns) {
      lines.push(line)
      line = ''
    }
    line = line === '' ? word : `${line} ${word}`
    for (; line.length > columns; line = line.slice(columns)) lines.push(line.slice(0, columns))
  }
  return [...lines, line]
}

/** Breaks a line at spaces for a terminal with so many columns, and indents what follows. Files get it whole. */
export function folded(line: string, columns: number | undefined, indent: number): string {
  if (columns === undefined || columns < terminalColumnsMin) return line
  const lines = ['']
  for (const word of line.split(' ')) {
    const last = lines.at(-1) ?? ''
    if (last.trim() === '' || last.length + 1 + word.length <= columns)
      lines[lines.length - 1] = last.trim() === '' ? last + word : `${last} ${word}`
    else lines.push(' '.repeat(indent) + word)
  }
  return lines.join('\n')
}
