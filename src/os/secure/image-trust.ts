import { X509Certificate } from 'node:crypto'

/** The section of a boot entry with a signed update of `db` that adds the entry's own signer. */
export const additionSection = '.sbadd'

/** The variables that a replacement of the keys rewrites, in the order in which the firmware can verify them. */
export const replacedVariables = ['KEK', 'PK', 'db'] as const

/** What a signed image knows of its keys. It is in the image, at `systemPaths.secureBoot`. */
export interface ImageTrust {
  readonly signer: X509Certificate
  /** Left out if its keys replace no others. */
  readonly replaces?: {
    readonly signer: X509Certificate
    /** Signed updates that leave the firmware with the new keys alone. */
    readonly updates: Readonly<Record<(typeof replacedVariables)[number], Buffer>>
  }
}

interface Stored {
  readonly signer: string
  readonly replaces?: Readonly<Record<'signer' | (typeof replacedVariables)[number], string>>
}

export function encodeImageTrust({ signer, replaces }: ImageTrust): string {
  const updates = Object.entries(replaces?.updates ?? {}).map(([name, each]) => [
    name,
    each.toString('base64'),
  ])
  const previous = replaces && { signer: replaces.signer.toString(), ...Object.fromEntries(updates) }
  return `${JSON.stringify({ signer: signer.toString(), replaces: previous }, undefined, 2)}\n`
}

export function parseImageTrust(text: string): ImageTrust {
  const { signer, replaces } = JSON.parse(text) as Stored
  if (replaces === undefined) return { signer: new X509Certificate(signer) }
  const bytes = (base64: string): Buffer => Buffer.from(base64, 'base64')
  const updates = { KEK: bytes(replaces.KEK), PK: bytes(replaces.PK), db: bytes(replaces.db) }
  return {
    signer: new X509Certificate(signer),
    replaces: { signer: new X509Certificate(replaces.signer), updates },
  }
}
