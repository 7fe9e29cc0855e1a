import { apiVersion } from '../../api/resources.ts'
import type { ImageFacts } from '../../os/image/inspect.ts'
import type { PushedImageFacts } from '../../os/install/inspect-pushed.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { archFlag, archOf } from '../arch-flag.ts'
import { usage } from '../arguments.ts'
import { checkAgainstIso, injectInto, mediaConfig } from '../checked-config.ts'
import { type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { configFlag, extensionsOf, imageBuildCommand, withFlag } from './image-build.ts'
import { imageDiffCommand } from './image-diff.ts'
import { imageKeysCommand } from './image-keys.ts'
import { imagePushCommand } from './image-push.ts'
import { imageTestCommand } from './image-test.ts'

export const imageCommands: readonly Command[] = [
  imageBuildCommand,
  imageKeysCommand,
  imagePushCommand,
  imageTestCommand,
  {
    path: ['image', 'dockerfile'],
    summary: 'Print a Dockerfile for a root filesystem of your distribution',
    description: `DISTRIBUTION is debian, ubuntu, fedora, opensuse, almalinux, rocky or centos, with or without a tag, or a container
image whose name contains one of them. Build the result, and pass it to \`image build --from\`.`,
    positionals: [{ name: 'DISTRIBUTION' }],
    flags: { with: withFlag, ...archFlag('amd64') },
    examples: ['muster image dockerfile ubuntu:24.04', 'muster image dockerfile fedora --with iscsi,nfs'],
    run: async (invocation) => {
      const { dockerfileOf } = await import('../../os/image/distributions/dockerfile.ts')
      const { words, terminal } = invocation
      terminal.stdout.write(dockerfileOf(words[0] ?? '', extensionsOf(invocation), archOf(invocation)))
    },
  },
  {
    path: ['image', 'check'],
    summary: 'Check that a container image has what muster needs',
    description:
      'ROOT is what `image build --from` takes. Lists everything that is missing with its package, and then exits with 1.',
    positionals: [{ name: 'ROOT' }],
    flags: { with: withFlag, ...archFlag('amd64'), ...outputFlag },
    examples: [
      'muster image check oci:registry.example.com/edge/root:1',
      'muster image check docker-archive:root.tar',
    ],
    run: check,
  },
  imageDiffCommand,
  {
    path: ['image', 'inject'],
    summary: 'Add a configuration to an existing ISO',
    description:
      "Validates the configuration first. The image and its signature stay as they are. Another site's applications are\nleft out.",
    positionals: [{ name: 'ISO' }],
    flags: {
      config: configFlag,
      out: { type: 'string', value: 'FILE', summary: 'write a new ISO instead of modifying this one' },
    },
    examples: ['muster image inject muster.iso --out site.iso'],
    run: async (invocation) => {
      const { words, flags, terminal } = invocation
      const [iso = ''] = words
      const path = flags.text('config')
      if (path === undefined) throw usage('`muster image inject` needs --config FILE')
      const output = flags.text('out') ?? iso
      const config = await mediaConfig(invocation, path, output)
      await checkAgainstIso(config, iso)
      await injectInto(iso, config, output, terminal)
      terminal.stderr.write(`${output} now contains the configuration from ${path}\n`)
    },
  },
  {
    path: ['image', 'inspect'],
    summary: 'Show the contents of an ISO, an image directory or a pushed image',
    positionals: [{ name: 'ISO|DIR|oci:…' }],
    flags: outputFlag,
    examples: ['muster image inspect muster.iso', 'muster image inspect out/image -o json'],
    run: async (invocation) => {
      const [path = ''] = invocation.words
      const { inspectImage } = await import('../../os/image/inspect.ts')
      const { inspectPushed } = await import('../../os/install/inspect-pushed.ts')
      const say = (line: string): void => void invocation.terminal.stderr.write(`${line}\n`)
      const user = { root: '', signal: invocation.signal, say }
      const facts = isInRegistry(path) ? await inspectPushed(path, user) : inspectImage(path)
      const resource = { apiVersion, kind: 'ImageFacts', ...facts } as const
      await printResource(invocation.terminal, formatOf(invocation), resource, () => describe(facts))
      return facts.faults.length === 0 ? 0 : 1
    },
  },
]

async function check(invocation: Invocation): Promise<0 | 1> {
  const { words, terminal } = invocation
  const { checkRoot } = await import('../../os/image/root/check-root.ts')
  const { describeViolations } = await import('../../os/image/root/contract.ts')
  const found = await checkRoot(
    words[0] ?? '',
    (line) => void terminal.stderr.write(`${line}\n`),
    invocation.signal,
    archOf(invocation),
    extensionsOf(invocation),
  )
  const { source, distribution, kernels, violations, added } = found
  const title = `${source} (${[distribution, ...kernels.map((release) => `Linux ${release}`)].join(', ')})`
  const lines = describeViolations(violations).map((line) => `  ${line}\n`)
  await printResource(terminal, formatOf(invocation), { apiVersion, kind: 'RootCheck', ...found }, () =>
    lines.length === 0
      ? `${title} has everything that muster needs${added.length > 0 ? `. A build adds these from Debian: ${added.join(', ')}` : ''}\n`
      : `${title} cannot become an image:\n${lines.join('')}`,
  )
  return violations.length === 0 ? 0 : 1
}

function describe({ path, form, manifest, faults, configured }: ImageFacts | PushedImageFacts): string {
  const lines = [
    ['image', manifest.imageId],
    ['version', manifest.version],
    ['epoch', String(manifest.epoch)],
    ['architecture', manifest.architecture],
    ['root', `${(manifest.files['root.img'].bytes / 1e6).toFixed(1)} MB`],
    ['configuration', configured ? 'on the ISO' : 'none'],
    ['faults', faults.length === 0 ? 'none' : faults.join('; ')],
  ] as const
  return `${path} (${form})\n${lines.map(([name, value]) => `  ${name.padEnd(15)}${value}\n`).join('')}`
}
