//! The tests of real clients against broker processes, linked as one program.

mod first_batch;
mod kill9;
mod librdkafka;
mod limits;
mod mistakes;
mod observer;
mod operating;
mod unpacking;
mod use_cases;
