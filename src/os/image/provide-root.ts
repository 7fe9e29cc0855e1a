import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf, MusterError } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import {
  addTools,
  missingTools,
  namesOf,
  takeToolSource,
  type Tool,
  unavailable,
} from './distributions/debian-tools.ts'
import { applyExtensions, type ExtensionName } from './distributions/extensions.ts'
import { normalise } from './distributions/normalise.ts'
import type { Recipe } from './packages.ts'
import { checkContract, describeViolations, type Violation } from './root/contract.ts'
import { dropBrokenModules, warnOfBrokenModules } from './root/module-check.ts'
import { openRoot, parseFrom } from './root/open-root.ts'
import type { Root } from './root/root.ts'
import { type Component, componentsWith } from './sbom/components.ts'
import { provideBase } from './stages/base.ts'

/** The default root, which a build makes itself. */
export interface DefaultRoot extends Omit<Recipe, 'architecture' | 'extensions'> {
  /** More Debian packages. */
  readonly packages: readonly string[]
  /** Makes a new Debian root with the newest packages, instead of using the cached one. */
  readonly fresh: boolean
}

export interface RootOrder {
  /** A value of `--from`, or the default root. */
  readonly root: string | DefaultRoot
  readonly extensions?: readonly ExtensionName[]
  readonly architecture: Architecture
  /** Directory for what later builds reuse, such as the Debian root. */
  readonly cache: string
  /** Values of `--mirror`. */
  readonly mirrors?: readonly string[]
  readonly say: (line: string) => void
  /** Ends a pull from a registry, or the wait for another build. */
  readonly signal?: AbortSignal | undefined
}

/** A root that is normalised, and what it still lacks. */
export interface Examined {
  readonly root: Root
  readonly violations: readonly Violation[]
  readonly missing: readonly Tool[]
  /** The Debian root that came with it. */
  readonly toolSource: Root | undefined
}

/** What `muster image check` and a build both do first. Throws as `openRoot` does. */
export async function examineRoot(
  source: string,
  work: string,
  { architecture, extensions, say, signal }: Omit<RootOrder, 'root' | 'cache'>,
  isDefault = false,
): Promise<Examined> {
  const root = await openRoot(source, work, say, signal, architectures[architecture].name)
  const wanted = missingTools(root, architecture)
  const toolSource = takeToolSource(root)
  for (const line of normalise(root, isDefault)) say(`  ${line}`)
  const absent = toolSource ? unavailable(toolSource, wanted, architecture) : []
  const violations = [
    ...checkContract(root, architecture, extensions),
    ...absent
      .filter(({ feature }) => feature === undefined)
      .map((tool) => ({
        what: `no ${namesOf([tool])}, not in the stage "tools" either`,
        package: tool.package,
      })),
  ]
  return { root, violations, missing: wanted.filter((tool) => !absent.includes(tool)), toolSource }
}

/** The root of an image, and the packages from which programs were added to it. Throws ERR_IMAGE_CONTRACT, ERR_IMAGE_DEBIAN_TOOLS. */
export async function provideRoot(
  order: RootOrder,
  work: string,
): Promise<{ readonly root: Root; readonly added: readonly Component[] }> {
  const { root: wanted, architecture, extensions = [], say } = order
  const source = typeof wanted === 'string' ? wanted : await debianRoot(order, wanted, extensions)
  const { root, violations, missing, toolSource } = await examineRoot(
    source,
    work,
    order,
    typeof wanted !== 'string',
  )
  const refuse = (faults: readonly Violation[]): void => {
    if (faults.length > 0)
      throw new MusterError('ERR_IMAGE_CONTRACT', { source, detail: describeViolations(faults).join('; ') })
  }
  refuse(violations)
  if (typeof wanted === 'string') await warnOfBrokenModules(root, work, say)
  else {
    await dropBrokenModules(root, work, `${parseFrom(source).place}.modules.json`, say)
    refuse(checkContract(root, architecture, extensions))
  }
  applyExtensions(root, extensions)
  if (missing.length === 0) return { root, added: [] }
  say(`  adding from Debian: ${namesOf(missing)}`)
  const debian = toolSource ?? (await builtToolSource(order, missing, join(work, 'tools')))
  return { root, added: componentsWith(debian, addTools(root, debian, missing, architecture)) }
}

async function debianRoot(
  { cache, architecture, mirrors, say, signal }: RootOrder,
  { packages, fresh, ...recipe }: DefaultRoot,
  extensions: readonly ExtensionName[],
): Promise<string> {
  return `tar:${await provideBase(cache, { ...recipe, architecture, extensions }, packages, { fresh, mirrors, say, signal })}`
}

/** For a root that did not bring one: the smallest default root. */
async function builtToolSource(order: RootOrder, missing: readonly Tool[], work: string): Promise<Root> {
  const smallest = {
    debian: '13',
    kernel: 'cloud',
    firmware: false,
    packages: ['zstd'],
    fresh: false,
  } as const
  const source = await debianRoot(order, smallest, []).catch((cause: unknown) => {
    order.signal?.throwIfAborted()
    throw new MusterError(
      'ERR_IMAGE_DEBIAN_TOOLS',
      { names: namesOf(missing), detail: messageOf(cause) },
      { cause },
    )
  })
  mkdirSync(work, { recursive: true })
  return openRoot(source, work, order.say, order.signal, architectures[order.architecture].name)
}
