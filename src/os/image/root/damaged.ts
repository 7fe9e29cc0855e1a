/** What is wrong with the input of `--from`. `openRoot` turns it into ERR_IMAGE_ROOT, with the name of the input. */
export class DamagedRoot extends Error {}

/** A name from the input for an error message: on one line, and of bounded length. */
export function quoted(name: string): string {
  return JSON.stringify(name.length > 200 ? `${name.slice(0, 200)}...` : name)
}
