// What a site folder stores in JSON: the settings, which are in Git, and the state of one copy, which is not.

/** Flags of `muster iso` by name. `true` stands for one without a value. */
export type SavedFlags = Readonly<Record<string, string | readonly string[] | true>>

/** What the last ISO was made of, besides the base and k3s. */
export interface Recipe {
  /** `amd64` or `arm64`. */
  readonly architectures?: readonly string[]
  readonly version?: string
  readonly baseVersion?: string | undefined
  readonly secondBaseVersion?: string | undefined
  /** Digest of all that makes the OS. When it changes, the version must rise. */
  readonly digest?: string
  readonly flags?: SavedFlags
  /** Where the second architecture differs from the first. */
  readonly second?: SavedFlags | undefined
  /** The release of each application. */
  readonly apps?: SavedFlags | undefined
}

export interface SiteSettings {
  readonly name: string
  /** Ids of the site's network and cluster, once the folder has reached it. */
  readonly network?: string | undefined
  readonly cluster?: string | undefined
  /** The k3s of the site's images: a version, a path, or `none`. */
  readonly k3s?: string | undefined
  /** The base image that they are made from. */
  readonly base?: string | undefined
  /** The public key that must have signed a base image. */
  readonly baseKey?: string
  readonly image?: Recipe
  /** Keys that are not at their usual place, relative to the folder. A new key gets a new file, so none is overwritten. */
  readonly operatorKey?: string | undefined
  readonly imageKey?: string
  readonly secureBoot?: string
}

/** Of two values with one name, that with the higher serial counts. */
export type VaultItems = Readonly<Record<string, { readonly serial: number; readonly value: string }>>

/** The secrets that the operators of a site share. */
export interface Vault {
  /** Random. It tells the vaults of two sites apart, and salts the names of values. */
  readonly id: string
  readonly items: VaultItems
}

export interface LocalState {
  readonly operatorKey?: string | undefined
  /** The blob of each file in Git's index, and the texts that decide what is signed, when they were last accepted. */
  readonly tracked?: Readonly<Record<string, string>>
  readonly accepted?: Readonly<Record<string, string>>
  readonly acceptedAt?: number
  readonly vault?: Vault
  /** Digests of the vault's file, and of the items in it, when it was last read or written. */
  readonly sealed?: { readonly file: string; readonly items: string } | undefined
  /** Digests of earlier such files, which need not be opened again. */
  readonly opened?: readonly string[]
  /** The shared configuration when it last matched `site.yaml`. */
  readonly sharedConfig?: string
  /** Ids of the nodes that this copy has banned. */
  readonly banned?: readonly string[]
  /** Digest of a token that the site has called rotated. */
  readonly rotatedToken?: string | undefined
  /** The last commit that the vault and `seen` include. */
  readonly commit?: string
  /** Digests of the configurations, and of each application's values and secrets, that this copy has had. */
  readonly seen?: Readonly<Record<string, readonly string[]>> | undefined
}

/** Throws an Error that names the first wrong value. */
export function checkSettings(value: unknown): SiteSettings {
  const { image = {}, ...rest } = mapOf(value, 'the file')
  const { flags = {}, second = {}, apps = {}, architectures = [], ...texts } = mapOf(image, '"image"')
  for (const [name, each] of Object.entries({ name: undefined, ...rest, ...texts }))
    if (typeof each !== 'string') throw new Error(`"${name}" must be a string`)
  if (!Array.isArray(architectures) || !architectures.every((each) => each === 'amd64' || each === 'arm64'))
    throw new Error('"architectures" may list amd64 and arm64')
  for (const [group, saved] of Object.entries({ flags, second, apps }))
    for (const [name, each] of Object.entries(mapOf(saved, `"${group}"`)))
      if (each !== true && ![each].flat().every((one) => typeof one === 'string'))
        throw new Error(`"${name}" must be a string, a list of strings, or true`)
  return value as SiteSettings
}

function mapOf(value: unknown, name: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error(`${name} must be a JSON object`)
  return value as Record<string, unknown>
}
