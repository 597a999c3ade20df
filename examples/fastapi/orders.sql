CREATE TABLE IF NOT EXISTS orders (
  id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  address text NOT NULL,
  parcel  text  -- the carrier's ID, once the order has been shipped
);
