// A user's program with a client that is generated from openapi.yaml. It is only compiled.
import createClient from "openapi-fetch";
import type { components, paths } from "./node_modules/.generated/waltz.js";

const client = createClient<paths>({ baseUrl: "http://localhost:7180" });
const path = { partition: 0 };

export async function book(seat: string, mark: number, stamp: string): Promise<number | undefined> {
  const { data, error } = await client.POST("/v1/partitions/{partition}/append", {
    params: { path },
    body: { kind: "booked", data: { Seat: seat, Customer: null }, write: [{ name: "seats", text: seat }], high_water_mark: mark, stamp },
  });
  if (data) return data.transaction_id;
  // @ts-expect-error A mistyped code does not compile.
  if (error.code === "lock-confilct") return undefined;
  if (error.code === "lock-conflict") return undefined;
  throw new Error(error.detail);
}

export async function* history(): AsyncGenerator<components["schemas"]["Transaction"]> {
  let cursor: string | undefined;
  do {
    const query = { kind: ["booked"], since: "1d", cursor };
    const { data, error } = await client.GET("/v1/partitions/{partition}/transactions", { params: { path, query } });
    if (error) throw new Error(error.detail);
    yield* data.transactions;
    cursor = data.cursor;
  } while (cursor);
}
