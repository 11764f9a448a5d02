// A consumer in TypeScript: `npm install @aws-sdk/client-sqs`, then `QUEUE_URL=… npx tsx consume.mts`.
//
// It takes one message at a time, so the queue keeps each key in order. Run several for more speed; stop them at any moment.
import { setTimeout } from "node:timers/promises";
import { type Message, SQS } from "@aws-sdk/client-sqs";

const QueueUrl = process.env.QUEUE_URL!;
const VisibilityTimeout = 60;
const sqs = new SQS({});

/** Your work. It may be called twice with one `effect`: store that under a unique key, in the same transaction. */
async function handle({ effect, type, body }: ReturnType<typeof read>) {
  console.log("%s %s %d %s", effect, type, body.length, body.toString());
}

function read(message: Message) {
  const attribute = (name: string) => message.MessageAttributes![name].StringValue!;
  const context = JSON.parse(attribute("hookgate"));
  if (context.v > 1) throw new Error("a newer gateway wrote this: upgrade the consumer");
  const effect: string = context.effect ?? `${attribute("ce-source")}/${attribute("ce-id")}~${context.generation}`;
  const text = context.encoding === "empty" ? "" : message.Body!;
  return { effect, type: attribute("ce-type"), body: Buffer.from(text, context.encoding === "base64" ? "base64" : "utf8") };
}

/** Keeps the message hidden while it is handled, and deletes it only once that has succeeded. */
async function consume(message: Message) {
  const receipt = { QueueUrl, ReceiptHandle: message.ReceiptHandle };
  const extend = () => sqs.changeMessageVisibility({ ...receipt, VisibilityTimeout }).catch(console.error);
  const heartbeat = setInterval(extend, (VisibilityTimeout * 1000) / 3);
  try {
    await handle(read(message));
  } finally {
    clearInterval(heartbeat);
  }
  await sqs.deleteMessage(receipt);
}

while (true) {
  try {
    const asked = { QueueUrl, WaitTimeSeconds: 20, VisibilityTimeout, MessageAttributeNames: ["All"] };
    for (const message of (await sqs.receiveMessage(asked)).Messages ?? []) await consume(message);
  } catch (error) {
    console.error("failed; what was not deleted comes again:", error);
    await setTimeout(1000);
  }
}
