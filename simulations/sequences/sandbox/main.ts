// The process that plays sequences. It replaces parts of Node before the product is loaded, so nothing else can share it.
import { existsSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadMutated } from '../../mutants/apply.ts'
import type { Edit } from '../../mutants/mutant.ts'
import { virtualiseCrypto } from './crypto.ts'
import { virtualiseFiles } from './files.ts'
import { virtualiseSockets } from './sockets.ts'
import { virtualiseTime } from './time.ts'
import type { Sequence } from '../sequence.ts'

const scratch = mkdtempDisposableSync(
  join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'muster-sequences-'),
)
process.on('exit', () => scratch.remove())
for (const end of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(end, () => process.exit())

// Also without edits: the hook makes `import()` read synchronously, so that no virtual time passes meanwhile.
loadMutated(JSON.parse(process.argv[2]!) as readonly Edit[])
virtualiseTime()
virtualiseFiles()
virtualiseCrypto()
virtualiseSockets()
const { play } = await import('../play.ts')

process.on(
  'message',
  (sequence: Sequence) => void play(sequence, scratch.path).then((result) => process.send!(result)),
)
