import { z } from 'zod'
import { appLimits } from '../apps/limits.ts'
import { namePattern, versionPattern } from '../apps/release.ts'
import { parseDuration } from '../core/model/duration.ts'
import type { ConfigSource } from './positions.ts'
import { type Complain, readStrictYaml, type StrictReading } from './strict-yaml.ts'

export interface PartFile {
  readonly name: string
  readonly chart?: string
  readonly repo?: string
  readonly version?: string
  readonly manifests?: string
  readonly kustomization?: string
  readonly values: readonly string[]
  readonly example_values: readonly string[]
  readonly api_versions: readonly string[]
  readonly test: boolean
  readonly wait: boolean
  readonly no_hooks: boolean
  readonly skip_crds: boolean
  readonly skip_schema_validation: boolean
  readonly validate: boolean
  readonly server_side: boolean
  readonly force: boolean
  readonly plain_http: boolean
}

export interface ImageFile {
  readonly name: string
  readonly archive?: string
  readonly uncompressed?: boolean
}

/** What `muster app build` reads (docs/reference/applications.md). */
export interface AppFile {
  readonly name: string
  readonly version?: string
  readonly namespace?: string
  readonly architectures?: readonly ('amd64' | 'arm64')[]
  readonly parts: readonly PartFile[]
  readonly images: readonly (string | ImageFile)[]
  readonly timeout: string
  readonly settle: string
  readonly rollback: boolean
  readonly adopt: boolean
}

const name = z.string().regex(namePattern, 'must be up to 53 lowercase letters, digits and dashes')
const word = z.string().min(1)
const words = z.array(word).max(32).default([])
const [on, off] = [z.boolean().default(true), z.boolean().default(false)]
const time = z.string().regex(/^\d+[smh]$/, 'must be a time such as 30s or 5m')

const part = z.strictObject({
  name,
  chart: word.exactOptional(),
  repo: word.exactOptional(),
  version: word.exactOptional(),
  manifests: word.exactOptional(),
  kustomization: word.exactOptional(),
  values: words,
  example_values: words,
  api_versions: words,
  test: off,
  wait: on,
  no_hooks: off,
  skip_crds: off,
  skip_schema_validation: off,
  validate: on,
  server_side: on,
  force: off,
  plain_http: off,
})

const schema: z.ZodType<AppFile> = z.strictObject({
  name,
  version: z.string().regex(versionPattern, 'must be a version such as 2.4.0').exactOptional(),
  namespace: name.exactOptional(),
  architectures: z
    .array(z.enum(['amd64', 'arm64']))
    .min(1)
    .exactOptional(),
  parts: z.array(part).max(appLimits.parts).default([]),
  images: z
    .array(
      z.union([
        word,
        z.strictObject({
          name: word,
          archive: word.exactOptional(),
          uncompressed: z.boolean().exactOptional(),
        }),
      ]),
    )
    .default([]),
  timeout: time.default('5m'),
  settle: time.default('10s'),
  rollback: z.boolean().default(true),
  adopt: z.boolean().default(false),
})

export function secondsIn(text: string): number {
  return (parseDuration(text) ?? Infinity) / 1_000
}

export function readAppFile(source: ConfigSource): StrictReading<AppFile> {
  return readStrictYaml(source, schema, check)
}

function check({ parts, images, timeout, settle }: AppFile, complain: Complain): void {
  if (parts.length + images.length === 0) complain(['name'], 'has neither parts nor images')
  if (secondsIn(timeout) < 1 || secondsIn(timeout) > 3_600) complain(['timeout'], 'must be from 1s to 1h')
  if (secondsIn(settle) > 3_600) complain(['settle'], 'must be at most 1h')
  for (const [at, each] of parts.entries()) {
    if ([each.chart, each.manifests, each.kustomization].filter(Boolean).length !== 1)
      complain(['parts', at], 'needs exactly one of chart, manifests and kustomization')
    if (parts.findIndex((other) => other.name === each.name) < at)
      complain(['parts', at, 'name'], 'is used twice')
    for (const key of ['repo', 'version', 'values', 'example_values'] as const)
      if (each.chart === undefined && each[key]?.length)
        complain(['parts', at, key], 'applies only to a chart')
  }
}
