// Proves how the image of another architecture gets from the node where it enters a site to the nodes that run it.
import { expect, it } from 'vitest'
import { ReleaseController } from '../../../src/agent/features/rollouts/release-controller.ts'
import { imageSetId } from '../../../src/system/image-set-id.ts'
import { VirtualTime } from '../../support/virtual-time.ts'
import { image, intent } from './rig.ts'

const quiet = (): undefined => undefined

it.each([
  ['a set', { ...image, id: imageSetId(() => image.id) }, ['seed', 'prepare', 'keep'], 'pulled'],
  ['a single image', image, ['prepare'], undefined],
])(
  'for %s, a node stores and relays only what others cannot get from its slot',
  async (_, release, expected, served) => {
    const calls: string[] = []
    const note = (name: string) => async (): Promise<void> => void calls.push(name)
    const controller = new ReleaseController({
      installations: {
        look: async () => ({ state: 'done', detail: '' }),
        prepare: note('prepare'),
        restart: note('restart'),
        readChunk: async () => undefined,
        imageSets: { seed: note('seed'), keep: note('keep') },
      },
      chunks: { serve: quiet, fetch: async () => 'absent' },
      origin: async () => Buffer.from('pulled'),
      node: { restart: () => ({ isOver: true, message: '' }), stay: quiet },
      run: async () => ({ exitCode: 0, stdout: '', stderr: '' }),
      logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
      signal: new AbortController().signal,
      time: new VirtualTime(),
    })
    const work = {
      fetch: async () => new Uint8Array(),
      onProgress: quiet,
      signal: new AbortController().signal,
    }
    await controller.receive({ image: release, config: null }, work)
    controller.want({ ...intent, image: release })
    expect((await controller.readChunk('chunk'))?.toString()).toBe(served)
    expect(calls).toEqual(expected)
  },
)
