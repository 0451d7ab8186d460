import { Controller, Get, ServiceUnavailableException } from '@nestjs/common';
import { ChoresService } from './chores.service.js';

@Controller()
export class HealthController {
  constructor(private chores: ChoresService) {}

  @Get('live')
  live() {
    if (this.chores.isStuck()) throw new ServiceUnavailableException();
  }
}
