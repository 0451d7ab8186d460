import { Injectable } from '@nestjs/common';
import { prices } from './prices.js';

@Injectable()
export class PricesService {
  quote(orderId: number) { return prices.quote(orderId); }
}
