import { globSync, readFileSync } from 'node:fs'
import { basename, matchesGlob } from 'node:path'
import { type Preset, presets } from '../../simulations/plan/fault-classes.ts'
import type { FurtherPackage } from '../../test/support/tools.ts'

/** One command of a run. */
export interface Part {
  readonly name: string
  readonly argv: readonly string[]
  /** The processors that are kept free for it. Parts with 0 only compute, and run one after another beside the others. */
  readonly cores: number
  /** For vitest: the files that it runs, whose tests are counted. Any other command counts as one test. */
  readonly files?: readonly string[]
  /** If it needs the test tools, and so root: the packages that it needs besides. */
  readonly packages?: readonly FurtherPackage[]
}

/** What differs from the usual lab, which waits for timers most of the time, and from the usual emulated machine. */
const needs: Readonly<Record<string, Pick<Part, 'packages'> & { readonly cores?: number }>> = {
  'lab-addresses': { cores: 0.8 },
  'lab-application': { cores: 1 },
  'lab-discovery': { cores: 1.5 },
  'lab-dockerfile': { cores: 0.8, packages: ['buildah', 'skopeo', 'socat'] },
  'lab-gitops': { cores: 0.8 },
  'lab-installation': { cores: 0.8 },
  'lab-mixed-site': { packages: ['qemu-efi-aarch64', 'qemu-system-arm'] },
  'lab-previous-release': { cores: 1 },
  'lab-publishing': { cores: 1 },
  'lab-readme': { cores: 0.8 },
  'lab-rollout': { cores: 0.6 },
  'lab-second-year': { cores: 0.8 },
  'lab-unattended': { cores: 0.8 },
  'lab-volumes': { cores: 1, packages: ['postgresql'] },
  'lab-whole': { cores: 1 },
  'vm-any-linux': { packages: ['buildah', 'skopeo', 'socat'] },
  'vm-drivers': { packages: ['nfs-ganesha', 'nfs-ganesha-mem', 'socat'] },
  'vm-mixed-site': { cores: 2, packages: ['qemu-efi-aarch64', 'qemu-system-arm', 'socat'] },
  'vm-raspberry-pi': { packages: ['qemu-efi-aarch64', 'qemu-system-arm'] },
  'vm-three-machines': { cores: 2 },
  // Its guest runs a kubelet, which never gets ready while the many processes of one lab share the cores with it.
  'vm-worker': { cores: 2 },
}

/** The labs that a real k3s can run. */
const withRealK3s = [
  'addresses',
  'application',
  'disasters',
  'gitops',
  'life',
  'losses',
  'main-job',
  'networks',
  'outsiders',
  'readme',
  'two-places',
  'volumes',
  'whole',
  'witness',
].map((name) => `lab-${name}`)

const exhaustive = ['env', 'MUSTER_TEST_EXHAUSTIVE=1']
const filesOf = (tier: string): string[] => globSync(`{test,simulations}/**/*.${tier}.ts`).toSorted()
const isSampled = (file: string): boolean => /\/sample\.ts'|cutEverywhere/.test(readFileSync(file, 'utf8'))

function tests(name: string, script: string, files: readonly string[], before: readonly string[] = []): Part {
  const argv = [...before, 'npm', 'run', script, '--', ...files]
  return { name, argv, files, cores: 1, ...(script !== 'test' && { packages: [] }) }
}

/** One lab or machine test, named as in `lab-nat` or `vm-power`. */
function partOf(file: string, before: readonly string[] = []): Part {
  const [stem, tier] = basename(file).split('.')
  const name = `${tier}-${stem}`
  return { ...tests(name, `test:${tier}`, [file], before), cores: tier === 'vm' ? 1 : 0.4, ...needs[name] }
}

/** It only computes. Linux shares the processors between sessions first, so `nice` alone would not yield to a lab. */
function search(name: string, script: string, ...flags: readonly string[]): Part {
  const idle = '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"'
  return { name, argv: ['sh', '-c', idle, 'sh', 'npm', 'run', script, '--', ...flags], cores: 0 }
}

/** Always the same seeds. */
function seeds(faults: Preset, count: number): Part {
  return search(`sim-${faults}`, 'sim', '--faults', faults, '--seeds', `${count}`, '--nodes', '5')
}

function labInCi(name: string, cores: number): Part {
  return { ...partOf(`test/lab/${name}.lab.ts`), name, cores }
}

/** A sample is short, and would otherwise be left over at the end of CI, which leaves no processor idle. */
function sample(name: string, script: string, ...flags: readonly string[]): Part {
  return { name, argv: ['npm', 'run', script, '--', ...flags], cores: 0 }
}

/**
 * What `.ci/run` runs: always the same, so that it needs no record of earlier runs. Each process of a lab has a session of its
 * own, so labs starve whatever runs beside them. They come first, and the system tests, which have timers, last.
 */
export const ciParts: readonly Part[] = [
  labInCi('whole', 1),
  { name: 'check', argv: ['npm', 'run', 'check'], cores: 1 },
  labInCi('previous-release', 0.3),
  labInCi('outsiders', 0.3),
  labInCi('readme', 0.4),
  { ...tests('test', 'test', filesOf('spec')), argv: ['npm', 'test', '--'] },
  { ...tests('system', 'test:system', filesOf('system')), argv: ['npm', 'run', 'test:system', '--'] },
  sample('sequences', 'sequences', '--seeds', '12'),
  sample('shop', 'sequences', '--shop', '--seeds', '3'),
  sample('sim-hostile', 'sim', '--faults', 'hostile', '--seeds', '40'),
]

/** What the areas name. The seeds are enough for every rule of simulations/checkers/required.ts. */
export const slowParts: readonly Part[] = [
  ...[...filesOf('vm'), ...filesOf('lab')].map((file) => partOf(file, exhaustive)),
  tests('lab-life-with-pods', 'test:lab', ['test/lab/life.lab.ts'], ['env', 'MUSTER_TEST_PODS=1']),
  tests('all-cases', 'test', filesOf('spec').filter(isSampled), exhaustive),
  tests('all-system-cases', 'test:system', filesOf('system').filter(isSampled), exhaustive),
  search('explorer', 'explore'),
  search('mutants', 'sim', '--mutants'),
  search('outcomes', 'sequences', '--outcomes'),
  search('pairs', 'sequences', '--pairs'),
  search('shop-pairs', 'sequences', '--shop', '--pairs'),
  search('overlaps', 'sequences', '--overlaps', '--seeds', '1100'),
  search('sequence-mutants', 'sequences', '--mutants'),
  ...presets.map((faults) => seeds(faults, faults === 'hostile' ? 2_000 : 300)),
  // The largest first, so that the small ones fill the gaps.
].toSorted((a, b) => b.cores - a.cores)

export function named(parts: readonly Part[], patterns: readonly string[]): readonly Part[] {
  return parts.filter(({ name }) => patterns.some((pattern) => matchesGlob(name, pattern)))
}

/** `npm run release` follows, and is its own test. The pods of `life` repeat the steps of `application`. */
export const releaseParts: readonly Part[] = named(slowParts, [
  'lab-!(publishing|life-with-pods)',
  'vm-{life,worker}',
  'explorer',
  'mutants',
])

/** Those of these parts that a real k3s can run, once more with it. Each fills the machine. */
export function realK3sParts(parts: readonly Part[], path: string): readonly Part[] {
  return named(parts, withRealK3s).map(({ name, files = [] }) => {
    const part = tests(name.replace('lab', 'k3s'), 'test:lab', files)
    return { ...part, argv: [...part.argv, '--k3s', path], cores: Number.POSITIVE_INFINITY }
  })
}

/** Installs what these parts need. Undefined if they need only Node. */
export function toolsFor(parts: readonly Part[]): Part | undefined {
  const packages = new Set(parts.flatMap((part) => part.packages ?? []))
  if (parts.every((part) => part.packages === undefined)) return undefined
  return { name: 'tools', argv: ['node', 'scripts/install-test-tools.ts', ...packages], cores: 1 }
}
