// Sends dead letters again, some at a time, so that the operator sees the progress and can stop.
//
// Invariant: another attempt in the same dialog goes on where the last answer said.

import { attempt } from "../api.js";
import { act } from "../parts/act.js";
import { choice } from "../parts/small.js";
import { number, sum, t } from "../words.js";

export const DEAD_LETTER_PREFIX = "%DLQ%";
const LETTERS_AT_A_TIME = 64;
const RECEIVERS = [
  ["group", t("This group only")],
  ["topic", t("All groups of the original topic")],
];

export const resendOne = ({ queue, offset }) =>
  queue.topic.startsWith(DEAD_LETTER_PREFIX) &&
  act(t("Send again"), () => describe([{ queue, first: offset, end: offset + 1 }]));

export const resendAll = (spans) =>
  spans[0]?.queue.topic.startsWith(DEAD_LETTER_PREFIX) &&
  act(t("Send all again"), () => describe(structuredClone(spans)));

function describe(spans) {
  const total = number(sum(spans, ({ first, end }) => end - first));
  const flags = ({ queue, first, end }, resendTo, most = Infinity) => ({
    ...queue,
    offset: first,
    messageNumber: Math.min(end - first, most),
    resendTo,
  });
  let sent = 0;
  const progress = () => t("{0} of {1} sent.", number(sent), total);
  return {
    warning: t("Dead letters to send: {0}. They stay in this list, so sending them twice delivers them twice.", total),
    fields: choice("resendTo", t("Send to"), RECEIVERS),
    commands: ({ resendTo }) => spans.map((span) => ["consumeMessage", flags(span, resendTo)]),
    async run([[name, { resendTo }]], tell, isOpen) {
      for (const span of spans) {
        while (span.first < span.end) {
          if (!isOpen()) throw new Error(`${t("Stopped.")} ${progress()}`);
          const { answer, failure } = await attempt(name, flags(span, resendTo, LETTERS_AT_A_TIME));
          const step = answer?.[0] ?? { sent: 0, nextOffset: span.first };
          sent += step.sent;
          span.first = step.nextOffset;
          if (failure || step.sent === 0) throw new Error(`${progress()} ${failure ?? t("Stopped.")}`);
          tell(progress());
        }
      }
      return `${t("Done.")} ${progress()}`;
    },
  };
}
