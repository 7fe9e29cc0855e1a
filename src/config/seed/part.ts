/** One part of user-data, or all of it. */
export interface Part {
  /** For messages, such as `part 2 (setup.sh)`. Empty: the whole file. */
  readonly name: string
  /** Its MIME type. Undefined: its first line tells. */
  readonly type?: string | undefined
  readonly bytes: Uint8Array
  /** Its MIME headers, or its keys in an archive, in lower case. */
  readonly headers: Readonly<Record<string, string>>
}

export function nameOfPart(index: number, filename: unknown): string {
  return `part ${index + 1}${typeof filename === 'string' ? ` (${filename.replaceAll(/\p{C}/gu, '')})` : ''}`
}

/** Says why muster cannot follow a part. The message goes on after the part's name. */
export class RefusedPart extends Error {
  readonly part: string
  readonly suggestion: string

  constructor({ name }: Pick<Part, 'name'>, message: string, suggestion: string) {
    super(message)
    this.part = name
    this.suggestion = suggestion
  }
}
