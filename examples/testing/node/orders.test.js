const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { after, afterEach, before, beforeEach, describe, it } = require("node:test");
const { Client } = require("pg");
const { billOrders, placeOrder } = require("./orders");

describe("orders", () => {
  const db = new Client(); // PGHOST, PGPORT, PGUSER and PGDATABASE name a test database that the user owns
  const rows = async (statement) => (await db.query(statement)).rows;

  before(async () => {
    await db.connect();
    await db.query(readFileSync(`${__dirname}/pgcursus.sql`, "utf8"));
    await db.query(`SELECT pgcursus.set_test_database();
                    SELECT pgcursus.create_topic('orders', if_not_exists => true);
                    CREATE TABLE IF NOT EXISTS orders (email text);
                    CREATE TABLE IF NOT EXISTS bills (email text)`);
  });
  beforeEach(() => db.query("BEGIN"));
  afterEach(() => db.query("ROLLBACK"));
  after(() => db.end());

  it("publishes an order", async () => {
    await placeOrder(db, "ann@example.com");
    assert.deepEqual(await rows("SELECT payload_json FROM pgcursus.pending_records('orders')"), [
      { payload_json: { email: "ann@example.com" } },
    ]);
  });

  it("bills an order once", async () => {
    await placeOrder(db, "bob@example.com");
    await db.query("SELECT pgcursus.relay_outbox()");
    await billOrders(db);
    await billOrders(db);
    assert.deepEqual(await rows("SELECT email FROM bills"), [{ email: "bob@example.com" }]);
  });
});
