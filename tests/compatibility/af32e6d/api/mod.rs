//! Programs written against af32e6d: its examples, and the code in its manual and API documentation.

mod consume;
mod documented;
mod message;
mod sdk;
#[path = "shop/main.rs"]
mod shop;
#[path = "totals/main.rs"]
mod totals;
mod wallet;
