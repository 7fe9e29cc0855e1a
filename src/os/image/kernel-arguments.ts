import { usage } from '../../errors/index.ts'
import { kernelWords, kernelWordsFault } from '../model/kernel-words.ts'

/** The words of `--kernel-arguments`, split as the kernel does. Throws ERR_USAGE. */
export function parseKernelArguments(text: string): readonly string[] {
  const fault = kernelWordsFault(text)
  if (fault !== undefined) throw usage(`--kernel-arguments: ${fault}`)
  return kernelWords(text)
}
