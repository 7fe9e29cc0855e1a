import type { Stream } from '@libp2p/interface'
import type { Hash } from '../../core/model/ids.ts'
import type { Answer } from './chunk-frames.ts'
import { ChunkFrames } from './chunk-frames.ts'

/** What `ChunkStream` needs. */
export interface ChunkStreamInit {
  readonly stream: Stream
  /** How long the other machine may take for its next answer. */
  readonly answerMs: number
  readonly onEnd: () => void
}

/** A stream on which this machine asks another one for pieces, several at a time. */
export class ChunkStream {
  readonly #init: ChunkStreamInit
  readonly #frames: ChunkFrames
  readonly #questions: PromiseWithResolvers<Answer>[] = []
  #watch: NodeJS.Timeout | undefined
  #isOver = false

  constructor(init: ChunkStreamInit) {
    this.#init = init
    this.#frames = new ChunkFrames(init.stream)
    void this.#readAll()
  }

  /** Rejects if the line ends before the answer. */
  ask(piece: Hash): Promise<Answer> {
    const question = Promise.withResolvers<Answer>()
    this.#questions.push(question)
    if (this.#questions.length === 1) this.#listen()
    this.#frames.ask(piece).catch((error: unknown) => this.end(error))
    return question.promise
  }

  end(reason: unknown): void {
    if (this.#isOver) return
    this.#isOver = true
    clearTimeout(this.#watch)
    this.#init.onEnd()
    this.#init.stream.abort(reason instanceof Error ? reason : new Error(String(reason)))
    for (const { reject } of this.#questions.splice(0)) reject(reason)
  }

  async #readAll(): Promise<void> {
    try {
      for (;;) {
        const answer = await this.#frames.readAnswer()
        const question = this.#questions.shift()
        if (question === undefined) throw new Error('an answer that nobody asked for')
        this.#listen()
        question.resolve(answer)
      }
    } catch (error) {
      this.end(error)
    }
  }

  /** Gives the other machine time for its next answer. */
  #listen(): void {
    clearTimeout(this.#watch)
    if (this.#questions.length === 0) return
    this.#watch = setTimeout(() => this.end(new Error('it does not answer')), this.#init.answerMs)
  }
}
