import { dirname, join } from 'node:path'
import { apiVersion } from '../../api/resources.ts'
import { archFlag } from '../arch-flag.ts'
import { durationMs } from '../arguments.ts'
import { type Command, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { isoOf } from './vm.ts'

export const imageTestCommand: Command = {
  path: ['image', 'test'],
  usesSite: true,
  summary: 'Boot an image in QEMU, and test it before a site gets it',
  description: `One machine installs from the ISO, lets its owner log in, runs a pod behind a Service, backs up its volume, upgrades,
and rolls back. It has a configuration and a token of its own, and no traffic leaves it. Without KVM, or without k3s in
the image, it runs a container and the kernel features of a Service directly, and says so. Needs Linux, but no root.`,
  flags: {
    iso: {
      type: 'string',
      value: 'FILE',
      summary: 'the ISO to test (default: that of `muster iso` or `muster image build`)',
    },
    ...archFlag('that of the ISO'),
    timeout: {
      type: 'string',
      value: 'TIME',
      summary: 'how long each step may take (default: 10m, or 1h without KVM)',
    },
    keep: { type: 'boolean', summary: 'leave the machine running afterwards' },
    name: {
      type: 'string',
      value: 'NAME',
      default: 'image-test',
      summary: 'name of the lab, as for `muster vm`',
    },
    ...outputFlag,
  },
  examples: ['muster image test', 'muster image test --iso out/muster.iso --keep'],
  run: async (invocation) => {
    const { flags, terminal, signal } = invocation
    const timeout = flags.text('timeout')
    const timeoutMs = timeout === undefined ? undefined : durationMs('timeout', timeout)
    const { testImage } = await import('../../lab/vm/image-test/image-test.ts')
    const media = await isoOf(invocation)
    const result = await testImage({
      ...media,
      name: flags.text('name') ?? '',
      log: join(dirname(media.iso), 'image-test.log'),
      keep: flags.isSet('keep'),
      timeoutMs,
      say: (line) => void terminal.stderr.write(`${line}\n`),
      signal,
    })
    const leftOut = `Left out, because ${result.withoutK3s}: a real pod, and muster's own backup of its volume. A container, the kernel features of a Service and restic ran instead.\n`
    const resource = { apiVersion, kind: 'ImageTest', iso: media.iso, ...result } as const
    await printResource(
      terminal,
      formatOf(invocation),
      resource,
      () =>
        `${media.iso} (version ${result.version}) has passed.\n${result.withoutK3s === '' ? '' : leftOut}`,
    )
  },
}
