import { mediaFlags } from '../apps/flags.ts'
import type { Command, Flag } from '../command.ts'
import { passphraseFlag } from '../operator-key.ts'
import { buildFlags } from './image-build.ts'

const isoFlags: Readonly<Record<string, Flag>> = {
  base: {
    type: 'string',
    value: 'SOURCE',
    summary: 'base image: a file, a URL, `oci:…`, or `none` to build ($MUSTER_BASE)',
  },
  'base-key': {
    group: 'Image version and signature',
    type: 'string',
    value: 'FILE',
    summary: "public key of the base's publisher (default: that of the site's first base)",
  },
  ...buildFlags,
  disk: {
    type: 'string',
    value: 'FORMAT',
    choices: ['qcow2', 'raw'],
    summary: 'also write a disk for virtual machines, which can be cloned',
  },
  ...mediaFlags,
  forget: {
    type: 'string',
    value: 'NAME',
    multiple: true,
    summary: 'leave out a flag or an application that the site folder remembers',
  },
  ...passphraseFlag,
  out: { group: 'Build', type: 'string', value: 'DIR', summary: 'output directory (default: out)' },
}

/** Those that do not clash with the flags of a rollout. */
export const recipeFlags: Readonly<Record<string, Flag>> = Object.fromEntries(
  Object.entries(isoFlags).filter(
    ([name]) =>
      !['config', 'signing-key', 'out', 'output'].includes(name) && (name === 'app' || !(name in mediaFlags)),
  ),
)

export const isoCommand: Command = {
  path: ['iso'],
  summary: "Make the ISO that installs and upgrades a site's machines",
  description: `Verifies a base image, by default that of this release, and adds your configuration and image key. That takes seconds,
on any system and without root. If no base fits, builds the image as \`muster image build\` does, with k3s and its
container images. A site folder remembers the flags, so the next ISO needs only those that change. Once the site runs,
machines from its ISO only join. The ISO contains the token, so keep it private.`,
  flags: isoFlags,
  examples: [
    'muster iso',
    'muster iso --base muster-0.6.0-amd64.base',
    'muster iso --base oci:registry.example.com/base:0.6.0 --arch arm64',
    'muster iso --base none --with gpu-intel,iscsi --kernel-arguments intel_iommu=on',
    'muster iso --disk qcow2',
    'muster iso --app out/shop-2.4.0.app',
  ],
  run: async (invocation) => {
    const { site, terminal } = invocation
    await (await import('../iso/make.ts')).makeIsos(invocation)
    terminal.stderr.write(
      'Write the ISO to a USB stick, and boot the machines from it. It contains the token.\n',
    )
    if (site !== undefined)
      terminal.stderr.write(
        'Then run `muster kubeconfig --wait`. To upgrade running nodes: `muster rollout start`.\n',
      )
  },
}
