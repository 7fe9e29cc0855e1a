import type { LocatedMap } from '../../config/positions.ts'

/** What a bundle installs in Kubernetes. */
export interface AddOn {
  readonly namespace: string
  readonly repo: string
  readonly chart: string
  readonly version: string
  readonly values?: LocatedMap | undefined
  /** Applied once the chart is ready. */
  readonly objects?: readonly object[]
  /** The entries of Kubernetes Secrets, by their names. */
  readonly secrets?: Readonly<Record<string, Readonly<Record<string, string>>>>
  /** What the owner must check or do. */
  readonly advice?: readonly string[]
  /** What it needs of the image, for `--with`. */
  readonly extension?: string
}

/** The block of settings of a bundle, by dotted keys. What is never read is listed as dropped. */
export interface BundleSettings {
  text(key: string): string | undefined
  map(key: string): LocatedMap | undefined
}
