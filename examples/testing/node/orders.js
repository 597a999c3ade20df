// Both functions run in the caller's transaction.

exports.placeOrder = async (db, email) => {
  await db.query("INSERT INTO orders (email) VALUES ($1)", [email]);
  await db.query("SELECT pgcursus.publish('orders', key => $1::text, payload => $2::jsonb)", [email, { email }]);
};

exports.billOrders = async (db) => {
  await db.query(`INSERT INTO bills (email)
                  SELECT pgcursus.json_of(payload) ->> 'email' FROM pgcursus.consume('billing', 'orders')`);
};
