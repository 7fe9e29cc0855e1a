import { readFileSync } from 'node:fs'

/**
 * The text of a file that ships inside the program, such as a shell script or a systemd unit.
 *
 * From source, this reads the file. In a bundle, `scripts/embed-texts.ts` has replaced the call with the text, so the
 * argument must be written as `new URL('RELATIVE PATH', import.meta.url)`. The build fails otherwise.
 */
export function embeddedText(file: URL): string {
  return readFileSync(file, 'utf8')
}
