const names: Readonly<Record<number, string>> = { 20: 'DEBUG', 30: 'INFO ', 40: 'WARN ', 50: 'ERROR' }

/** A line of the agent's log as people read it, without its line break. Any other text stays as it is. */
export function plainLine(line: string): string {
  const entry = entryOf(line)
  if (entry === undefined) return line
  const { level, time, message, reason, ...fields } = entry
  const rest = Object.entries(fields)
    .map(([key, value]) => ` ${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join('')
  const head = reason === undefined ? '' : `${String(reason)}: `
  return `${String(time)} ${names[Number(level)] ?? String(level)} ${head}${String(message)}${rest}`
}

/** The same for several lines. */
export function plainText(text: string): string {
  return text.split('\n').map(plainLine).join('\n')
}

function entryOf(line: string): Record<string, unknown> | undefined {
  if (!line.startsWith('{')) return undefined
  try {
    const entry = JSON.parse(line) as Record<string, unknown>
    return 'level' in entry && 'message' in entry ? entry : undefined
  } catch {
    // Another program wrote it, or the line is truncated.
    return undefined
  }
}
