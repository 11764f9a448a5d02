// A consumer in TypeScript: `npm install @aws-sdk/client-sqs`, then `QUEUE_URL=… npx tsx consume.mts`.
//
// It processes one message at a time, so the events of each ordering key stay in order.
// Run several instances for more throughput. It is safe to stop an instance at any time.
import { setTimeout } from "node:timers/promises";
import { type Message, SQS } from "@aws-sdk/client-sqs";

const QueueUrl = process.env.QUEUE_URL!;
const VisibilityTimeout = 60;
const sqs = new SQS({});

/** Put your code here. An event can arrive twice, so insert `effect`, its idempotency key, into a unique column in your transaction. */
async function handle({ effect, type, body }: ReturnType<typeof read>) {
  console.log("%s %s %d %s", effect, type, body.length, body.toString());
}

function read(message: Message) {
  const attribute = (name: string) => message.MessageAttributes![name].StringValue!;
  const context = JSON.parse(attribute("hookgate"));
  if (context.v === 2) throw new Error("this is a large event, whose body is in the payload store: fetch it as consume.py does");
  if (context.v > 2) throw new Error("a newer gateway wrote this: upgrade the consumer");
  const effect: string = context.effect ?? `${attribute("ce-source")}/${attribute("ce-id")}~${context.generation}`;
  const text = context.encoding === "empty" ? "" : message.Body!;
  return { effect, type: attribute("ce-type"), body: Buffer.from(text, context.encoding === "base64" ? "base64" : "utf8") };
}

/** Extends the message's visibility timeout while `handle` runs, and deletes the message only if `handle` succeeds. */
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
