//! Reads of corrupt entries. The smoke tests cover their repair.

mod flipped_bits;
mod waiting;
