import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

/**
 * The text of a file that ships inside the program, such as a shell script or a systemd unit.
 *
 * From source, this reads the file. In a bundle, `scripts/embed-texts.ts` has replaced the call with the text, so the
 * argument must be written as `new URL('RELATIVE PATH', import.meta.url)`. The build fails otherwise.
 */
export function embeddedText(file: URL): string {
  return readFileSync(file, 'utf8')
}

/** The same for all files below a directory, by their relative paths. */
export function embeddedTexts(directory: URL): Readonly<Record<string, string>> {
  const top = fileURLToPath(directory)
  const paths = readdirSync(top, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
  return Object.fromEntries(paths.toSorted().map((path) => [relative(top, path), readFileSync(path, 'utf8')]))
}
