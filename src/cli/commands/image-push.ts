import { existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { apiVersion } from '../../api/resources.ts'
import { keepHeapSmall } from '../../system/small-heap.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { archFlag, archOf, imageDirectory } from '../arch-flag.ts'
import { usage } from '../arguments.ts'
import { imageKeyPath } from '../image-key.ts'

export const imagePushCommand: Command = {
  path: ['image', 'push'],
  usesSite: true,
  summary: 'Push a built image to a container registry',
  description: `Uploads the image with its SBOM, signs it for \`cosign verify\`, and prints its reference with the digest. Files that
the registry already has are skipped, and the tag moves last. Uses the logins of Docker or Podman; see
docs/guides/registries.md.`,
  positionals: [{ name: 'oci:REGISTRY/REPO:TAG' }],
  flags: {
    image: {
      type: 'string',
      value: 'PATH',
      summary: 'an ISO, image directory, tar archive or base image (default: the last build)',
    },
    ...archFlag('amd64'),
    'signing-key': {
      type: 'string',
      value: 'FILE',
      summary: 'the key that signed the image (default: signing.key next to it, or as for a build)',
    },
    ...outputFlag,
  },
  examples: [
    'muster image push oci:registry.example.com/os:1.4.0',
    'muster image push oci:registry.example.com/os:stable --image out/image --signing-key release.pem',
  ],
  run: push,
}

async function push(invocation: Invocation): Promise<void> {
  const { words, flags, terminal, signal, site } = invocation
  const { pushImage } = await import('../../os/install/push-image.ts')
  const { signingKey } = await import('../../os/image/signing.ts')
  keepHeapSmall()
  const given = flags.text('image')
  if (given !== undefined && flags.isSet('arch'))
    throw usage('--arch selects the output of a build, and cannot be used with --image')
  const path = given ?? join(imageDirectory(archOf(invocation), site), site ? 'muster.iso' : 'image')
  const isFile = (await stat(path).catch(() => undefined))?.isFile() === true
  const beside = [join(dirname(resolve(path)), 'signing.key')].find(existsSync)
  const key = signingKey(
    flags.text('signing-key') ?? beside ?? (await imageKeyPath(invocation, false)),
    false,
  )
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const { headerOfFile, pushBase } = await import('../../os/image/base/registry.ts')
  const header = isFile ? headerOfFile(path) : undefined
  if (header !== undefined) {
    const reference = await pushBase(path, header, {
      destination: words[0] ?? '',
      key: key.privateKey,
      signal,
      say,
    })
    const resource = { apiVersion, kind: 'BasePush', reference } as const
    return printResource(terminal, formatOf(invocation), resource, () => `${reference}\n`)
  }
  const screen = new Redraw(terminal.stderr)
  let last = ''
  const pushed = await pushImage({
    root: '',
    source: `${isFile ? 'file' : 'dir'}:${path}`,
    destination: words[0] ?? '',
    key: key.privateKey,
    signal,
    say,
    onProgress(file, share) {
      const isTerminal = terminal.stderr.isTTY === true
      const line = `uploading ${file}: ${isTerminal ? Math.floor(share * 100) : 10 * Math.floor(share * 10)} %`
      if (line !== last && isTerminal) screen.draw(line)
      else if (line !== last) say(line)
      last = line
    },
  })
  const resource = { apiVersion, kind: 'ImagePush', ...pushed } as const
  await printResource(terminal, formatOf(invocation), resource, () => `${pushed.reference}\n`)
}
